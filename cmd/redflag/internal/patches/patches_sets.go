package patches

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy/blocked"
)

// listedSet is a patch set with the blocks that its stops have caused.
type listedSet struct {
	api.PatchSetStatus

	Blocks []api.PatchBlock `json:"blocks,omitempty"`
}

func newPatchesSets() *cobra.Command {
	return cli.WithLimit(&cobra.Command{
		Use:     "sets",
		Short:   "List the approved patch sets, and the blocked package versions",
		Example: "  redflag patches sets --json",
		Args:    cli.ExactArgs(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return listSets(cmd) },
	})
}

func listSets(cmd *cobra.Command) error {
	var sets []listedSet
	if err := cli.Do(cmd, http.MethodGet, "/v1/patchsets", nil, &sets); err != nil {
		return err
	}
	sets = cli.FirstOf(cmd, sets)
	blocks := cli.Blocks(cmd)
	var rows [][]string
	for i, s := range sets {
		sets[i].Blocks = slices.DeleteFunc(slices.Clone(blocks), func(b api.PatchBlock) bool { return b.Set != s.Version })
		for _, r := range s.Regions {
			files := fmt.Sprintf("%d of %d", r.Here, r.Total)
			rows = append(rows, []string{s.Version, strconv.Itoa(s.Packages), api.Bytes(s.Bytes).String(), cli.Ago(s.Approved), r.Region, files, cli.OrDash(r.Problem), cli.OrDash(s.By)})
		}
	}
	if cli.WantsJSON(cmd) {
		warnOfUnlisted(cmd, sets, blocks)
		return cli.PrintJSON(cmd.OutOrStdout(), sets)
	}
	err := cli.PrintTable(cmd.OutOrStdout(), "No patch sets. Approve one with: redflag patches approve",
		[]string{"SET", "PACKAGES", "SIZE", "APPROVED", "REGION", "FILES", "PROBLEM", "BY"}, rows)
	cli.PrintBlocks(cmd, blocks, math.MaxInt)
	return err
}

// warnOfUnlisted names the blocks for which the JSON has no place: scripts take each of its elements for an approved set.
func warnOfUnlisted(cmd *cobra.Command, sets []listedSet, blocks []api.PatchBlock) {
	for _, b := range blocks {
		if !slices.ContainsFunc(sets, func(s listedSet) bool { return s.Version == b.Set }) {
			cli.Warn(cmd, "this list leaves out the patch set "+b.Set+", whose rollout was stopped. That stop still blocks these package versions: "+blocked.Versions(b, cli.SomeVersions), "redflag patches --json shows which of the missing updates are blocked, and by which patch set")
		}
	}
}
