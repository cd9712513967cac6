// Package keys has the commands for keys and access: signing keys, the CA, registration tokens,
// operators, the audit log, and the removal of a stolen node.
package keys

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newKeysCommand(), newCACommand(), newTokenCommand(), newOperatorCommand(), newAuditCommand(), newTUFClientCommand(),
	}
}
