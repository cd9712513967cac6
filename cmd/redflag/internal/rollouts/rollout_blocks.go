package rollouts

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy/blocked"
)

// blocksHelp ends the help of the commands that stop a rollout.
const blocksHelp = `

For a patch set, this blocks its package versions: other sets that have one of them wait, and policies
leave them out. Newer versions are not blocked, and a set that you approve afterwards overrides the
block, with a warning. "redflag rollout resume" unblocks them, also after an abort or a rollback.`

// shownRollout is a rollout as the CLI prints it.
type shownRollout struct {
	api.Rollout

	// Blocks has the blocks that the rollout has caused, or for which it waits.
	Blocks []api.PatchBlock `json:"blocks,omitempty"`
	// OldCode has the machines of a patch rollout that have yet to restart for what they have installed.
	OldCode []string `json:"old_code,omitempty"`
}

// blocksOf returns the blocks that a rollout has caused, or for which it waits.
func blocksOf(cmd *cobra.Command, r api.Rollout) []api.PatchBlock {
	if r.Artifact != api.PatchesArtifact {
		return nil
	}
	id := cmp.Or(r.RollbackOf, r.FollowUpOf, r.ID)
	return slices.DeleteFunc(cli.Blocks(cmd), func(b api.PatchBlock) bool { return b.Rollout != id && !slices.Contains(b.Waiting, id) })
}

// sayReleased makes the command that resumes a rollout name the versions that it has released. That is all that it
// does to an aborted rollout.
func sayReleased(resume *cobra.Command) {
	run := resume.RunE
	resume.RunE = cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
		before, _ := blocked.List(cmd.Context(), client) // the resume reports a node that does not answer
		if err := run(cmd, args); err != nil || cli.WantsJSON(cmd) {
			return err
		}
		before = slices.DeleteFunc(before, func(b api.PatchBlock) bool { return b.Rollout != args[0] })
		if len(before) > 0 {
			printReleased(cmd.OutOrStdout(), before, cli.Blocks(cmd))
		}
		return nil
	})
}

// printReleased says what has become of the versions of resumed blocks. Another stop may block them too, and an operator
// with a scope releases them only there.
func printReleased(out io.Writer, resumed, remaining []api.PatchBlock) {
	held := map[api.PackageVersion]bool{}
	for _, b := range remaining {
		for _, v := range b.Versions {
			held[v] = true
		}
	}
	var free, still api.PatchBlock
	for _, b := range resumed {
		for _, v := range b.Versions {
			if held[v] {
				still.Versions = append(still.Versions, v)
			} else {
				free.Versions = append(free.Versions, v)
			}
		}
	}
	if len(free.Versions) > 0 {
		fmt.Fprintf(out, "no longer blocked, so any patch set may install them: %s\n", blocked.Versions(free, cli.SomeVersions))
	}
	if len(still.Versions) > 0 {
		fmt.Fprintf(out, "still blocked, either by another stopped rollout or on machines outside your scope: %s\n  see why: redflag patches sets\n", blocked.Versions(still, cli.SomeVersions))
	}
}
