package main

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
)

const selectHelp = "only agents that match: " + termsHelp

func newAgentsReadiness() *cobra.Command {
	var selectors []string
	cmd := &cobra.Command{
		Use:     "readiness",
		Short:   "Count the machines that are not ready for an update, by reason and region",
		Example: "  redflag agents readiness --select label:role=kiosk",
		Args:    exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			var regions []api.ReadinessCounts
			path := "/v1/agent-readiness?" + url.Values{"select": selectors}.Encode()
			if err := client.Do(cmd.Context(), http.MethodGet, path, nil, &regions); err != nil {
				return err
			}
			if WantsJSON(cmd) {
				return PrintJSON(cmd.OutOrStdout(), regions)
			}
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
			return PrintTable(cmd.OutOrStdout(), "No agent has polled recently.", header, rows)
		},
	}
	cmd.Flags().StringArrayVar(&selectors, "select", nil, selectHelp)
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
		Args:    exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			var outdated []api.OutdatedArtifact
			path := "/v1/agent-updates?" + url.Values{"select": selectors}.Encode()
			if err := client.Do(cmd.Context(), http.MethodGet, path, nil, &outdated); err != nil {
				return err
			}
			outdated = FirstOf(cmd, outdated)
			if WantsJSON(cmd) {
				return PrintJSON(cmd.OutOrStdout(), outdated)
			}
			rows := make([][]string, 0, len(outdated))
			for _, a := range outdated {
				rows = append(rows, []string{a.Name, a.Installed, a.Newest, strconv.Itoa(a.Agents), a.Example})
			}
			return PrintTable(cmd.OutOrStdout(), "No artifact is outdated.", []string{"ARTIFACT", "INSTALLED", "NEWEST", "AGENTS", "EXAMPLE"}, rows)
		},
	}
	cmd.Flags().StringArrayVar(&selectors, "select", nil, selectHelp)
	return WithLimit(cmd)
}
