package fleet

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/ownversion"
)

func newAgentsReadiness() *cobra.Command {
	var selectors []string
	cmd := &cobra.Command{
		Use:     "readiness",
		Short:   "Count the machines that are not ready for an update, by reason and region",
		Example: "  redflag agents readiness --select label:role=kiosk",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := "/v1/agent-readiness?" + url.Values{"select": selectors}.Encode()
			return cli.Show(cmd, path, func(regions []api.ReadinessCounts) error {
				header := []string{"REGION"}
				for _, c := range api.Conditions {
					header = append(header, strings.ToUpper(strings.ReplaceAll(c, "_", " ")))
				}
				rows := make([][]string, 0, len(regions))
				for _, r := range regions {
					row := []string{r.Region}
					for _, c := range api.Conditions {
						row = append(row, strconv.Itoa(r.Counts[c]))
					}
					rows = append(rows, row)
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No agent has polled recently.", header, rows)
			})
		},
	}
	cmd.Flags().StringArrayVar(&selectors, "select", nil, cli.SelectHelp)
	return cmd
}

func newAgentsOutdated() *cobra.Command {
	var selectors []string
	cmd := &cobra.Command{
		Use:   "outdated",
		Short: "List outdated artifacts",
		Long: `List outdated artifacts.

An artifact is outdated on a machine if a newer version is signed for that machine;
agents report their installed versions with each poll. To update it:

  redflag rollout create app --version 1.5.0 --to all

For packages of the operating system, see redflag patches.`,
		Example: "  redflag agents outdated --select region:eu-west",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := "/v1/agent-updates?" + url.Values{"select": selectors}.Encode()
			return cli.ShowList(cmd, path, func(outdated []api.OutdatedArtifact) error {
				rows := make([][]string, 0, len(outdated))
				for _, a := range outdated {
					rows = append(rows, []string{a.Name, ownversion.Text(a.Installed), a.Newest, strconv.Itoa(a.Agents), a.Example})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No artifact is outdated. Artifacts are the software that you publish; for operating system updates, see redflag patches.", []string{"ARTIFACT", "INSTALLED", "NEWEST", "AGENTS", "EXAMPLE"}, rows)
			})
		},
	}
	cmd.Flags().StringArrayVar(&selectors, "select", nil, cli.SelectHelp)
	return cli.WithLimit(cmd)
}
