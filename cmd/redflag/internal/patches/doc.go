// Package patches has the commands for third-party software on machines: patches, packages,
// compliance reports, the mirror and container images.
package patches

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newPatchesCommand(), newPoliciesCommand(), newInventoryCommand(), newComplianceCommand(), newReportCommand(), newMirrorCommand(), newImagesCommand(),
	}
}
