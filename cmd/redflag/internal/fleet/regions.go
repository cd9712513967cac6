package fleet

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newRegionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "regions",
		Short: "List regions and their coordinators",
		Long: `List regions and their coordinators.

The coordinator of a region is the one node that fetches payloads from other regions;
the other nodes of the region fetch from it. The leader chooses it according to the
setting region.coordinator (nearest, least_loaded or pinned:NODE) and keeps it
while it responds. After region.coordinator_lease of silence another node of the region
takes over. If the region has none, the nearest node of another region stands in until
one is available again, and the region's agents poll that node.`,
		Example: `  redflag regions
  redflag settings set --region eu-west region.coordinator=pinned:eu-west-2`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowList(cmd, "/v1/regions", func(regions []api.Region) error {
				rows := make([][]string, 0, len(regions))
				for _, r := range regions {
					rows = append(rows, []string{
						r.Name, fmt.Sprintf("%d of %d", r.Alive, r.Nodes), strconv.Itoa(r.Agents),
						coordinatorOf(r), sinceOf(r), r.Policy, time.Duration(r.Lease).String(),
					})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No regions.",
					[]string{"REGION", "NODES ALIVE", "AGENTS", "COORDINATOR", "SINCE", "POLICY", "LEASE"}, rows)
			})
		},
	}
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

// coordinatorOf names the acting coordinator, and marks a stand-in and one without a
// lease.
func coordinatorOf(r api.Region) string {
	switch {
	case r.StandIn:
		return r.Acting + " (stand-in)"
	case r.Coordinator == nil && r.Acting != "":
		return r.Acting + " (no lease)"
	}
	return cli.OrDash(r.Acting)
}

func sinceOf(r api.Region) string {
	if r.Coordinator == nil {
		return "-"
	}
	return cli.Ago(r.Coordinator.Since)
}
