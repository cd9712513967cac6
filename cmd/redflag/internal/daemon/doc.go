// Package daemon has the commands that run a node, an agent, the notifier or the demo, and those that
// work on their files, such as backups.
package daemon

import (
	"slices"

	"github.com/spf13/cobra"
)

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return slices.Concat([]*cobra.Command{
		newNodeCommand(), newAgentCommand(), newNotifyCommand(), newBackupCommand(), newRestoreCommand(), newSnapshotCommand(), newDemoCommand(), newAptMethod(),
	}, newPluginCommands(), unitCommands())
}
