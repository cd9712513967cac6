// Package artifacts has the commands that publish payloads, list them, and carry them to another cluster
// in a bundle.
package artifacts

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{newPublishCommand(), newArtifactsCommand(), newBundleCommand()}
}
