// Package login has the commands with which people and jobs sign in at a provider, and those with which an admin names
// the providers.
//
// It must never take the address of a provider from a node.
package login

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{newLoginCommand(), newLogoutCommand(), newProviderCommand()}
}
