package rollouts

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/ownversion"
)

func newDesiredCommand() *cobra.Command {
	var agent string
	cmd := &cobra.Command{
		Use:   "desired",
		Short: "Show which versions machines should have, and which lack them",
		Long: `Show which versions agents should have, and which do not have them.

An install rollout assigns its version to the agents that its selector matches, wave by wave.
The assignment stays after the rollout: an agent that was off, enrolled later, was wiped, got
another label or lost the files gets a command for the version automatically. A newer rollout or a
rollback replaces the assignment.`,
		Example: "  redflag desired\n  redflag desired --agent kiosk-17",
		Args:    cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			if agent != "" {
				return printDesiredOf(cmd, client, agent)
			}
			return printAssignments(cmd, client)
		}),
	}
	cmd.Flags().StringVar(&agent, "agent", "", "compare one agent with its assigned versions, and say why they differ")
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	cmd.AddCommand(newDesiredRemove())
	return cmd
}

func printAssignments(cmd *cobra.Command, client *api.Client) error {
	var assigned []api.Assignment
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/desired", nil, &assigned); err != nil {
		return err
	}
	assigned = cli.FirstOf(cmd, assigned)
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), assigned)
	}
	var rows [][]string
	differing := 0
	for _, a := range assigned {
		offline := a.Agents - a.Current - a.Differing
		differing += a.Differing
		rows = append(rows, []string{
			a.Artifact, a.Version, cli.Clipped(a.Selector.String()), fmt.Sprint(a.Agents), fmt.Sprint(a.Current),
			fmt.Sprint(a.Differing), fmt.Sprint(offline), a.Rollout, cli.Ago(a.Since),
		})
	}
	err := cli.PrintTable(cmd.OutOrStdout(), "No version is assigned. An install rollout assigns one: redflag rollout create",
		[]string{"ARTIFACT", "VERSION", "TO", "AGENTS", "HAVE IT", "DIFFER", "OFFLINE", "ROLLOUT", "SINCE"}, rows)
	if differing > 0 {
		fmt.Fprintln(cmd.OutOrStdout(), "  next: redflag agents --differing lists the agents that do not have their assigned version")
	}
	return err
}

func printDesiredOf(cmd *cobra.Command, client *api.Client, agent string) error {
	var desired []api.Desired
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/agents/"+url.PathEscape(agent)+"/desired", nil, &desired); err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), desired)
	}
	var rows [][]string
	for _, d := range desired {
		rows = append(rows, desiredRow(d))
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No version is assigned to "+agent+".",
		[]string{"ARTIFACT", "VERSION", "INSTALLED", "ROLLOUT", "DIFFERS SINCE", "WHY"}, rows)
}

func desiredRow(d api.Desired) []string {
	installed, since, why := cli.OrDash(ownversion.Text(d.Installed)), "-", "-"
	if d.Damaged {
		installed += ", damaged or left by a failed job"
	}
	if d.Differs() || d.Exempt {
		why = cmp.Or(d.Wait.In(time.Local), d.Reason)
		if d.Due {
			why = "the agent gets an install command the next time that it contacts a node"
		}
		if d.Command != "" {
			why += " (" + d.Command + ")"
		}
	}
	if !d.DiffersSince.IsZero() {
		since = cli.Ago(d.DiffersSince)
	}
	return []string{d.Artifact, d.Version, installed, d.Rollout, since, why}
}

func newDesiredRemove() *cobra.Command {
	return &cobra.Command{
		Use:   "remove ROLLOUT",
		Short: "Remove what a rollout has assigned; agents keep the version that they have",
		Long: `Remove what a rollout has assigned; agents keep the version that they have.

From then on, agents that enrol later or lose the files do not get the version. If an older
rollout of the artifact has assigned a version to them, that version applies again.`,
		Example: "  redflag desired remove r-01K9",
		Args:    cli.ExactArgs("ROLLOUT"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Do(cmd, http.MethodDelete, "/v1/desired/"+url.PathEscape(args[0]), nil, nil); err != nil {
				return err
			}
			return cli.Printf(cmd, "the assignment of %s is removed: machines that enrol later do not get its version, and the others keep the version that they have\n", args[0])
		},
	}
}
