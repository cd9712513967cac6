// Package fleet has the commands that show and configure a running cluster: agents, sites, nodes, regions,
// settings, status, health, events, logs, metrics and the dashboard.
package fleet

import "github.com/spf13/cobra"

// Commands returns the commands that this package adds to the root.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newAgentsCommand(), newSitesCommand(), newNodesCommand(), newRegionsCommand(), newSettingsCommand(), newHealthCommand(),
		newEventsCommand(), newLogsCommand(), newMetricsCommand(), newDashboardCommand(), newStatusCommand(),
	}
}
