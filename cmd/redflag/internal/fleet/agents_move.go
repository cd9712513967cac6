package fleet

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentsMove() *cobra.Command {
	var selectors []string
	var yes bool
	cmd := &cobra.Command{
		Use:   "move [ID] REGION",
		Short: "Move agents to another region (admins only)",
		Long: `Move one agent to another region, or with --select all agents that match.

Selectors, settings and assigned versions use the new region at once. With its next polls the
agent gets a certificate for the region, and then uses the nodes and peers there. Nothing needs to be
changed on the machine: the agent ignores --region from then on.

Whatever names only the old region no longer applies to a moved agent. With --select the command
first lists such settings, tokens, rollouts, policies and scopes, and if there are any, it asks for
confirmation. If the command is interrupted, repeat it.`,
		Example: `  redflag agents move kiosk-17 eu-west
  redflag agents move --select region:default eu-west`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(selectors) > 0 {
				return cli.ExactArgs("REGION")(cmd, args)
			}
			return cli.ExactArgs("ID", "REGION")(cmd, args)
		},
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			if len(args) == 1 {
				return moveSelected(cmd, client, selectors, args[0], yes)
			}
			moved, err := moveAgent(cmd, client, args[0], args[1])
			if err != nil {
				return err
			}
			return cli.Print(cmd, moved, func(moved api.Agent) error {
				return cli.Printf(cmd, "agent %s is now in the region %s\n", moved.ID, moved.Region)
			})
		}),
	}
	cmd.Flags().StringArrayVar(&selectors, "select", nil, cli.SelectHelp)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func moveAgent(cmd *cobra.Command, client *api.Client, id, region string) (moved api.Agent, err error) {
	ctx := api.WithCorrelation(cmd.Context(), "")
	err = client.Do(ctx, http.MethodPut, "/v1/agents/"+url.PathEscape(id)+"/region", api.MoveRequest{Region: region}, &moved)
	return moved, err
}

// moveSelected moves the agents that match, one after the other.
func moveSelected(cmd *cobra.Command, client *api.Client, selectors []string, region string, yes bool) error {
	if err := api.CheckID("region", region); err != nil {
		return err
	}
	selector, err := api.ParseSelector(selectors...)
	if err != nil {
		return err
	}
	if err := selector.Validate(); err != nil { // the listing would take an empty one for all agents
		return err
	}
	agents, err := api.List[api.Agent](cmd.Context(), client, "/v1/agents", url.Values{"select": selectors}, 0)
	if err != nil {
		return err
	}
	agents = slices.DeleteFunc(agents, func(a api.Agent) bool { return a.Region == region || !a.RevokedAt.IsZero() })
	if len(agents) == 0 {
		return cli.Print(cmd, []api.Agent{}, func([]api.Agent) error {
			return cli.Printf(cmd, "no agent was moved, because none outside the region %s matches\n", region)
		})
	}
	change := regionChange{from: cli.NamesOf(agents, func(a api.Agent) string { return a.Region }), to: region}
	if err := change.confirm(cmd, client, yes); err != nil {
		return err
	}
	for i, a := range agents {
		agents[i], err = moveAgent(cmd, client, a.ID, region)
		if err != nil {
			return fmt.Errorf("moved %d of %d agents, but not %s: %w", i, len(agents), a.ID, err)
		}
	}
	cli.Warn(cmd, "an enrolment command or script that was made for the old region still enrols new machines there",
		"for new machines, create another: redflag token create --region "+region)
	return cli.Print(cmd, agents, func(moved []api.Agent) error {
		return cli.Printf(cmd, "agents moved to the region %s: %d\n", region, len(moved))
	})
}
