package fleet

import (
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newHealthCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Show the health checks that fail, with an exit code for monitors",
		Long: `Show the health checks of the nodes that do not pass. The exit code is 0 if all pass, 1 for a
warning, and 2 for a critical one.

The last line is the verdict of redflag status on the whole fleet. It does not affect the exit code.
To monitor the whole fleet, use redflag status --exit-code.`,
		Example: "  redflag health && echo healthy\n  redflag health --all",
		Args:    cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			var nodes []api.Health
			if err := client.Do(cmd.Context(), http.MethodGet, "/v1/cluster/health", nil, &nodes); err != nil {
				return err
			}
			if err := ShowHealth(cmd, nodes, all); err != nil {
				return err
			}
			if !cli.WantsJSON(cmd) {
				if err := printVerdict(cmd, client, nodes); err != nil {
					return err
				}
			}
			return HealthExit(nodes)
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show the checks that pass")
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

// ShowHealth prints the checks that do not pass, or all of them.
func ShowHealth(cmd *cobra.Command, nodes []api.Health, all bool) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), nodes)
	}
	out, live := cli.Raw(cmd.OutOrStdout()).(*os.File)
	colour := live && cli.IsTerminal(out) && os.Getenv("NO_COLOR") == ""
	var rows [][]string
	passed := 0
	reported := map[string]bool{}
	for _, h := range nodes {
		for _, c := range h.Checks {
			if c.Status == api.StatusOK {
				passed++
			}
			// Every node reports a problem of the cluster, such as a halted rollout.
			if !all && (c.Status == api.StatusOK || reported[c.Name+c.Detail]) {
				continue
			}
			reported[c.Name+c.Detail] = true
			since := "-"
			if !c.Since.IsZero() {
				since = cli.Ago(c.Since)
			}
			rows = append(rows, []string{cli.Plain(h.Node), cli.Plain(h.Region), cli.Plain(c.Name), statusText(c.Status, colour), since, cli.Plain(c.Detail), cli.OrDash(cli.Plain(c.Advice))})
		}
	}
	if len(rows) > 0 || len(nodes) == 0 {
		if err := cli.PrintColoured(cli.Raw(cmd.OutOrStdout()), "No node answered.",
			[]string{"NODE", "REGION", "CHECK", "STATUS", "SINCE", "DETAIL", "NEXT"}, rows); err != nil || all || passed == 0 {
			return err
		}
	}
	return cli.Printf(cmd, "%d checks on %s pass; --all lists them\n", passed, cli.Counted(len(nodes), "node"))
}

var statusColours = map[api.Status]string{api.StatusOK: "32", api.StatusWarn: "33", api.StatusCritical: "31"}

func statusText(s api.Status, colour bool) string {
	if !colour {
		return cli.Plain(s)
	}
	return "\x1b[" + statusColours[s] + "m" + cli.Plain(s) + "\x1b[0m"
}

// HealthExit returns an error that carries the exit code for the worst status, or nil if all is well.
func HealthExit(nodes []api.Health) error {
	worst := api.StatusOK
	for _, h := range nodes {
		worst = worst.Worse(h.Status)
	}
	switch worst {
	case api.StatusCritical:
		return cli.ExitWith(2)
	case api.StatusWarn:
		return cli.ExitWith(1)
	default:
		return nil
	}
}
