package fleet

import (
	"context"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newStatusCommand() *cobra.Command {
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether all is well, and what to do if not",
		Long: `Show the status of the fleet on one screen: the machines and their conditions, the next
patch day, the last backup, the next renewal, and what needs a person. It says "All is well" only
if nothing needs a person and every machine is up to date.

For a monitor, use --exit-code: the exit code is then 1 if something needs a person. Without the
flag, it is 0 whenever a node has answered. With --json, "problems" lists what needs a person.
On a machine, use redflag agent status.`,
		Example: "  redflag status\n  redflag status --exit-code",
		Args:    cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			s, err := readStatus(cmd.Context(), client, nil)
			if err != nil {
				return err
			}
			if cli.WantsJSON(cmd) {
				s.readCompliance(cmd.Context(), client)
			}
			err = cli.Print(cmd, s, func(s *fleetStatus) error {
				return cli.PrintOverview(cmd.OutOrStdout(), s.verdict(), s.facts(), s.Problems)
			})
			if err == nil && exitCode && len(s.Problems) > 0 {
				return cli.ExitWith(cli.ExitFailed)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 1 if something needs a person")
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

// fleetStatus is what the nodes say about the fleet. A part that they have not told is nil or empty.
type fleetStatus struct {
	Problems   []cli.Problem         `json:"problems"`
	Machines   api.AgentSummary      `json:"machines"`
	Compliance *api.ComplianceCounts `json:"compliance,omitempty"`
	Upcoming   *api.Upcoming         `json:"upcoming,omitempty"`
	Backup     string                `json:"backup,omitempty"`
	Renewal    string                `json:"renewal,omitempty"`
	Notifiers  string                `json:"notifiers,omitempty"`

	later  api.Upcoming // beyond 24 hours, if changes wait that long
	events []api.FleetEvent
	nodes  []api.Health
}

// readStatus fails if the first request does. Later failures become problems, so that the rest is still shown.
// It reads the health of the nodes unless the caller has it.
func readStatus(ctx context.Context, client *api.Client, nodes []api.Health) (*fleetStatus, error) {
	s := &fleetStatus{Problems: []cli.Problem{}, nodes: nodes}
	get := func(path string, into any) error { return client.Do(ctx, http.MethodGet, path, nil, into) }
	err := get("/v1/agent-counts", &s.Machines)
	if err != nil {
		return nil, err
	}
	s.events, err = api.List[api.FleetEvent](ctx, client, "/v1/events", url.Values{"state": {string(api.EventUnresolved)}}, 0)
	s.noteUnread("events", err)

	err = get("/v1/upcoming?within=24h", &s.Upcoming)
	if err == nil && s.Upcoming != nil && s.Upcoming.Later > 0 {
		err = get("/v1/upcoming?within=365d", &s.later)
	}
	s.noteUnread("upcoming", err)

	if nodes == nil {
		err = get("/v1/cluster/health", &s.nodes)
		if api.CodeOf(err) != api.CodeDenied { // the nodes are not the concern of an operator who sees only some machines
			s.noteUnread("health", err)
		}
	}
	s.Backup = s.worstCheck("backup").Detail
	s.Notifiers = s.worstCheck("notifiers").Detail
	s.Renewal = s.renewalText()
	s.findProblems()
	return s, ctx.Err()
}

// readCompliance adds the figures that scripts read.
func (s *fleetStatus) readCompliance(ctx context.Context, client *api.Client) {
	var compliance api.Compliance
	err := client.Do(ctx, http.MethodGet, "/v1/compliance?days=1", nil, &compliance)
	s.noteUnread("compliance", err)
	if err == nil {
		s.Compliance = &compliance.Total.ComplianceCounts
	}
}

// noteUnread adds a problem if what a command shows could not be read.
func (s *fleetStatus) noteUnread(command string, err error) {
	if err != nil {
		s.addProblem("this overview is incomplete: "+err.Error(), "to request the missing part again, run redflag "+command)
	}
}

// worstCheck returns the worst result of a health check on any node.
func (s *fleetStatus) worstCheck(name string) (worst api.Check) {
	for _, node := range s.nodes {
		for _, c := range node.Checks {
			isWorse := worst.Name == "" || worst.Status.Worse(c.Status) != worst.Status
			saysMore := c.Status == worst.Status && len(c.Detail) > len(worst.Detail) // only one node may know of the daily backup
			if c.Name == name && (isWorse || saysMore) {
				worst = c
			}
		}
	}
	return worst
}
