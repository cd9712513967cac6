package artifacts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

func newArtifactsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "artifacts",
		Short: "List published software, show its deltas, or withdraw a version",
		Example: `  redflag artifacts --json
  redflag artifacts show app 1.4.0`,
		Args: cli.ExactArgs(),
		RunE: listArtifacts,
	}
	cli.WithLimit(cmd)
	cmd.AddCommand(newArtifactShowCommand(), newArtifactTorrentCommand(), newArtifactWithdrawCommand())
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	return cmd
}

func listArtifacts(cmd *cobra.Command, _ []string) error {
	return cli.ShowPages(cmd, "/v1/artifacts", nil, func(artifacts []api.Artifact) error {
		var rows [][]string
		for _, a := range artifacts {
			length, sum := a.Content()
			deltas := "-"
			if len(a.Deltas) > 0 {
				deltas = strconv.Itoa(len(a.Deltas))
			}
			rows = append(rows, []string{a.Name, a.Version, api.Bytes(length).String(), api.Bytes(a.Length).String(), deltas, cli.Ago(a.PublishedAt), a.OriginNode, text.Clip(sum, 13), cli.OrDash(a.PublishedBy)})
		}
		return cli.PrintTable(cmd.OutOrStdout(), "No artifacts are published. Publish one with: redflag publish FILE --name NAME --version VERSION",
			[]string{"ARTIFACT", "VERSION", "SIZE", "DOWNLOAD", "DELTAS", "PUBLISHED", "VIA", "SHA256", "BY"}, rows)
	})
}

func newArtifactShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "show ARTIFACT VERSION",
		Short:   "Show the downloads of a version, whole and as deltas, and what each saves",
		Example: "  redflag artifacts show app 1.4.0",
		Args:    cli.ExactArgs("ARTIFACT", "VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := findArtifact(cmd, args[0], args[1])
			if err != nil {
				return err
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), a)
			}
			length, sum := a.Content()
			fmt.Fprintf(cmd.OutOrStdout(), "%s %s: %s, sha256 %s, published %s via %s\n",
				a.Name, a.Version, api.Bytes(length), sum, cli.Ago(a.PublishedAt), a.OriginNode)
			rows := [][]string{downloadRow("any version", "whole", a.Length, length, a.InfoHash)}
			if a.Coding != nil {
				rows[0][1] = string(a.Coding.Method)
			}
			for _, d := range a.Deltas {
				rows = append(rows, downloadRow(d.FromVersion, string(api.CodingDelta), d.Length, length, d.InfoHash))
				if c := d.Compact; c != nil {
					rows = append(rows, downloadRow(d.FromVersion, "compact delta", c.Length, length, c.InfoHash))
				}
			}
			return cli.PrintTable(cmd.OutOrStdout(), "", []string{"FROM", "CODING", "DOWNLOAD", "SAVED", "INFO HASH"}, rows)
		},
	}
}

// downloadRow describes one download of a payload of length bytes.
func downloadRow(from, how string, fetched, length int64, infoHash string) []string {
	saved := max(0, length-fetched)
	return []string{from, how, api.Bytes(fetched).String(), fmt.Sprintf("%s (%s)", api.Bytes(saved), cli.Percent(saved, length)), infoHash}
}

// All connects to the cluster and returns all published versions.
func All(cmd *cobra.Command) ([]api.Artifact, error) {
	client, err := cli.Connect(cmd)
	if err != nil {
		return nil, err
	}
	return cli.AllArtifacts(cmd.Context(), client)
}

func findArtifact(cmd *cobra.Command, name, version string) (api.Artifact, error) {
	all, err := All(cmd)
	if err != nil {
		return api.Artifact{}, err
	}
	for _, a := range all {
		if a.Name == name && a.Version == version {
			return a, nil
		}
	}
	return api.Artifact{}, api.Errorf(api.CodeNotFound, "%s %s is not published", name, version).WithHint("%s", WhatIsPublished(all, name))
}

// WhatIsPublished returns the hint to show when the version of an artifact is missing or unknown.
func WhatIsPublished(all []api.Artifact, name string) string {
	const most = 5
	add := "redflag publish"
	if name == api.PatchesArtifact {
		add = "redflag patches approve"
	}
	if known := VersionsOf(all, name); len(known) > 0 {
		return fmt.Sprintf("use a published version such as %s, or add a new version with %s", strings.Join(known[:min(most, len(known))], ", "), add)
	}
	return fmt.Sprintf("add it with %s, or list what is published with redflag artifacts%s", add, cli.DidYouMean(name, "", cli.NamesOf(all, cli.ArtifactName)))
}

// VersionsOf returns the versions of an artifact, most recently published first.
func VersionsOf(all []api.Artifact, name string) (versions []string) {
	for _, a := range slices.SortedFunc(slices.Values(all), func(a, b api.Artifact) int { return b.PublishedAt.Compare(a.PublishedAt) }) {
		if a.Name == name {
			versions = append(versions, a.Version)
		}
	}
	return versions
}
