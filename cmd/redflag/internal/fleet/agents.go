package fleet

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/wire/ownversion"
)

func newAgentsCommand() *cobra.Command {
	var selectors []string
	var search, order, condition string
	var differing, silent bool
	cmd := &cobra.Command{
		Use:   "agents [ID]",
		Short: "List the machines; inspect, label, reboot or revoke them",
		Long: `List the machines; inspect, label, reboot or revoke them.

CONDITION says whether a machine is all right: broken, silent, overdue, needs restart, needs
updates, unknown, scheduled, not managed, up to date or revoked. With --condition, the list shows
since when, why, and what to do next.`,
		Example: `  redflag agents --select region:eu-west --select label:role=kiosk
  redflag agents --condition needs_restart
  redflag agents --silent --csv
  redflag agents --search berlin --sort activity
  redflag agents show kiosk-17 --json`,
		Args: cli.AtMostOneArg,
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			if len(args) == 1 {
				return showAgent(cmd, client, args[0])
			}
			query := url.Values{"select": selectors}
			if search != "" {
				query.Set("search", search)
			}
			if order != "" {
				query.Set("sort", order)
			}
			if condition != "" {
				query.Set("condition", strings.NewReplacer("-", "_", " ", "_").Replace(condition))
			}
			if differing {
				query.Set("differing", "true")
			}
			if silent {
				query.Set("silent", "true")
			}
			agents, err := api.List[api.Agent](cmd.Context(), client, "/v1/agents", query, cli.LimitOf(cmd))
			if err != nil {
				return err
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), agents)
			}
			if cli.WantsCSV(cmd) {
				return cli.PrintCSV(cmd.OutOrStdout(), agents, agentCSV)
			}
			if condition != "" {
				return printConditions(cmd, agents)
			}
			rows := make([][]string, 0, len(agents))
			for _, a := range agents {
				rows = append(rows, agentRow(a))
			}
			none := "No agents are enrolled. Create a token with redflag token create, then start redflag agent with it on a machine."
			if differing || silent || search != "" || len(selectors) > 0 {
				none = "No agents match."
			}
			err = cli.PrintTable(cmd.OutOrStdout(), none, agentColumns, rows)
			if slices.ContainsFunc(agents, isBusy) {
				fmt.Fprintln(cmd.ErrOrStderr(), "A machine is shown as busy when its load is above 100 % per CPU. Only rollouts with --gate load wait for a busy machine.")
			}
			if err == nil && differing && len(agents) > 0 {
				fmt.Fprintln(cmd.ErrOrStderr(), "  next: to see why an agent does not have the version that was rolled out to it, run redflag desired --agent "+cli.Plain(agents[0].ID))
			}
			return err
		}),
	}
	cli.WithLimit(cmd)
	cli.AddCSVFlag(cmd)
	cmd.Flags().StringArrayVar(&selectors, "select", nil, cli.SelectHelp)
	cmd.Flags().StringVar(&search, "search", "", "only agents whose ID contains this text")
	cmd.Flags().StringVar(&order, "sort", "", "sort by id (the default), region, condition, activity, system or updates; a leading minus, as in -updates, reverses the order")
	cmd.Flags().StringVar(&condition, "condition", "", "only machines with this condition, such as needs_restart, each with its cause and next step")
	cmd.Flags().BoolVar(&silent, "silent", false, "only agents that have missed their last polls")
	cmd.Flags().BoolVar(&differing, "differing", false, "only agents that are online but have not installed a version that is assigned to them; redflag desired --agent ID says why")
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.AddCommand(withHistory(newAgentsShow()), newAgentsReadiness(), newAgentsOutdated(), rollouts.NewAgentsUpdate(),
		rollouts.NewAgentsCollectLogs(), rollouts.NewAgentsReboot(), rollouts.NewAgentsRun(), newAgentsRevoke(), newAgentsLabel(), newAgentsMove(), newAgentsAdmit())
	return cmd
}

func isBusy(a api.Agent) bool {
	return a.Presence != nil && slices.Contains(notReady(a.Presence.Readiness), "busy")
}

// agentColumns are the headings of agentRow.
var agentColumns = []string{"AGENT", "REGION", "LABELS", "STATE", "POLLED", "NODE", "CONDITION", "NOT READY", "INSTALLED"}

func agentRow(a api.Agent) []string {
	row := []string{a.ID, a.Region, cli.OrDash(cli.LabelText(a.Labels)), "silent", "never", "-", cli.OrDash(conditionOf(a).Code.Words()), "-", "-"}
	if p := a.Presence; p != nil {
		row[3], row[4], row[5] = string(p.Activity), cli.Ago(p.LastPoll), p.Node
		row[7], row[8] = cli.OrDash(obstaclesCell(p)), cli.OrDash(installedCell(p, installedInWords))
	}
	if !a.RevokedAt.IsZero() {
		row[3] = "revoked"
	}
	return row
}

func agentCSV(r *cli.Row, a api.Agent) {
	p := cmp.Or(a.Presence, &api.Presence{Activity: "silent"})
	r.Add("agent", a.ID)
	r.Add("region", a.Region)
	r.Add("labels", cli.LabelText(a.Labels))
	r.Add("activity", p.Activity)
	r.Add("last_poll", p.LastPoll)
	r.Add("node", p.Node)
	r.Add("not_ready", obstaclesCell(p))
	r.Add("installed", installedCell(p, installedText))
	r.Add("agent_version", p.Version)
	c := conditionOf(a)
	r.Add("condition", c.Code)
	r.Add("condition_since", c.Since)
	r.Add("condition_cause", c.Cause)
	r.Add("condition_next", c.Next)
}

// conditionOf returns the zero value if the node has sent no condition.
func conditionOf(a api.Agent) *api.Condition { return cmp.Or(a.Condition, &api.Condition{}) }

func printConditions(cmd *cobra.Command, agents []api.Agent) error {
	var rows [][]string
	for _, a := range agents {
		c := conditionOf(a)
		rows = append(rows, []string{a.ID, cli.OrDash(c.Code.Words()), cli.OrDash(sinceText(c)), cli.OrDash(c.Cause), cli.OrDash(c.Next)})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No agents match.", []string{"AGENT", "CONDITION", "SINCE", "CAUSE", "NEXT"}, rows)
}

func sinceText(c *api.Condition) string {
	if c.Since.IsZero() {
		return ""
	}
	return cli.Ago(c.Since)
}

func obstaclesCell(p *api.Presence) string {
	obstacles := notReady(p.Readiness)
	if len(p.Copies) > 0 {
		obstacles = append([]string{"identity was copied: several machines use this agent ID, at " + strings.Join(p.Copies, " and ") + ", see redflag health"}, obstacles...)
	}
	return strings.Join(obstacles, ", ")
}

func installedCell(p *api.Presence, text func(api.Installed) string) string {
	var installed []string
	for _, i := range p.Installed {
		installed = append(installed, text(i))
	}
	return strings.Join(installed, ", ")
}

// installedText renders an installed version. A version has no hash if its install failed, or if files are
// missing.
func installedText(i api.Installed) string {
	if i.SHA256 == "" {
		return i.Name + " " + i.Version + " (incomplete)"
	}
	return i.Name + " " + i.Version
}

// installedInWords is installedText for people. Scripts get the version as the agent has reported it.
func installedInWords(i api.Installed) string {
	if ownversion.IsAdopted(i.Version) {
		i.Version = "(" + ownversion.Text(i.Version) + ")"
	}
	return installedText(i)
}
