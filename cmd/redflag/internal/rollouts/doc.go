// Package rollouts has the commands that create, steer and watch rollouts, with their commands,
// assignments, swarms, sticks and pool tasks.
package rollouts

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newRolloutCommand(), newUpcomingCommand(), newDesiredCommand(), newCommandsCommand(), newPoolsCommand(), newSwarmCommand(), newStickCommand(),
	}
}
