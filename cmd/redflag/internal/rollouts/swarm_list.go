package rollouts

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// swarmRow is one rollout with a payload, as the listing shows it.
type swarmRow struct {
	Rollout  string       `json:"rollout"`
	Artifact string       `json:"artifact"`
	Version  string       `json:"version"`
	State    string       `json:"state"`
	Agents   int          `json:"agents"`
	Complete int          `json:"complete"` // agents that have the payload
	Transfer api.Transfer `json:"transfer"`
	// Download is the rate of all agents together. Download and Left are only known while agents
	// download.
	Download api.Rate     `json:"download,omitempty"`
	Left     api.Duration `json:"left,omitempty"`
}

func newSwarmListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the payloads that agents download or have downloaded, newest first",
		Long: `List the payloads that agents download or have downloaded, newest first.

HAVE IT counts the agents that have the whole payload. RATE is what all agents of the
rollout receive together, and LEFT the estimated time until the last of the agents
that are downloading now has finished.`,
		Example: "  redflag swarm\n  redflag swarm list --limit 5 --json",
		Args:    cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			rollouts, err := api.List[api.Rollout](cmd.Context(), client, "/v1/rollouts", nil, 0)
			if err != nil {
				return err
			}
			rollouts = cli.FirstOf(cmd, slices.DeleteFunc(rollouts, func(r api.Rollout) bool { return !r.Kind.NeedsVersion() || !r.Kind.NeedsPublished() }))
			list := make([]swarmRow, 0, len(rollouts))
			for _, r := range rollouts {
				row, err := swarmOf(cmd, client, r)
				if err != nil {
					return err
				}
				list = append(list, row)
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), list)
			}
			return printSwarms(cmd, list)
		}),
	}
	return cli.WithLimit(cmd)
}

// swarmOf describes the swarm of a rollout. Only that of an unfinished one can change, and
// needs a request to every node.
func swarmOf(cmd *cobra.Command, client *api.Client, r api.Rollout) (swarmRow, error) {
	row := swarmRow{
		Rollout: r.ID, Artifact: r.Artifact, Version: r.Version, State: r.Outcome(), Agents: r.Agents,
		Complete: r.Counts[api.StateSucceeded] + r.Counts[api.StateKeptBack] + r.Counts[api.StateRolledBack], Transfer: r.Transfer,
	}
	if r.IsOver() {
		return row, nil
	}
	var s api.Swarm
	err := client.Do(cmd.Context(), http.MethodGet, "/v1/rollouts/"+url.PathEscape(r.ID)+"/swarm", nil, &s)
	if api.CodeOf(err) == api.CodeNotFound { // the artifact was removed
		return row, nil
	}
	if err != nil {
		return row, err
	}
	// Agents stop to report on the swarm some minutes after their download.
	row.Complete = max(row.Complete, completeAgents(&s))
	for _, m := range s.Members {
		if !m.Node && m.Download.Now > 0 {
			row.Download += m.Download.Now
		}
	}
	if s.Forecast != nil {
		row.Left = s.Forecast.Left
	}
	return row, nil
}

func printSwarms(cmd *cobra.Command, list []swarmRow) error {
	rows := make([][]string, 0, len(list))
	for _, s := range list {
		left := "-"
		if s.Left > 0 {
			left = cli.Span(s.Left)
		}
		rows = append(rows, []string{
			s.Rollout, artifactText(s.Artifact, s.Version), s.State, cli.Cells(int64(s.Complete), int64(s.Agents)), fmt.Sprintf("%d of %d", s.Complete, s.Agents),
			api.Bytes(s.Transfer.FromPeers).String(), cli.FromNodes(s.Transfer).String(), cli.RateOf(s.Download), left,
		})
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), "No payload has been distributed yet. A rollout distributes one: redflag rollout create",
		[]string{"ROLLOUT", "PAYLOAD", "STATE", "PROGRESS", "HAVE IT", "FROM PEERS", "FROM NODES", "RATE", "LEFT"}, rows); err != nil || len(list) == 0 {
		return err
	}
	return cli.Printf(cmd, "  next: redflag swarm show %s\n", list[0].Rollout)
}
