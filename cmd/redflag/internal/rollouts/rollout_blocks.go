package rollouts

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/blocked"
)

// blocksHelp ends the help of the commands that stop a rollout.
const blocksHelp = `

For a patch set, this blocks its package versions: other sets that have one of them wait, and policies
leave them out. Newer versions pass, and so does a set that you approve afterwards, with a warning.
"redflag rollout resume" releases them, also after an abort or a rollback.`

// shownRollout is a rollout as the CLI prints it.
type shownRollout struct {
	api.Rollout

	// Blocks has the blocks that the rollout has caused, or for which it waits.
	Blocks []api.PatchBlock `json:"blocks,omitempty"`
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
		for _, b := range before {
			if b.Rollout == args[0] {
				fmt.Fprintf(cmd.OutOrStdout(), "released, so that any set may install them: %s\n", blocked.Versions(b, cli.SomeVersions))
			}
		}
		return nil
	})
}
