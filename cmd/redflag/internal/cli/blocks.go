package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/policy/blocked"
)

// SomeVersions is the number of a block's versions that most commands name.
const SomeVersions = 20

// Blocks returns the blocks of package versions for the machines of a selector, or without terms all. They only add to
// another answer, so an error is a warning.
func Blocks(cmd *cobra.Command, terms ...string) (blocks []api.PatchBlock) {
	client, err := Connect(cmd)
	if err == nil {
		blocks, err = blocked.List(cmd.Context(), client, terms...)
	}
	if err != nil {
		Warn(cmd, "the list of blocked package versions could not be loaded, so do not rely on this output to tell which versions are blocked: "+err.Error(), "to list the blocked versions: redflag patches sets")
	}
	return blocks
}

// PrintBlocks prints at most so many versions of each block, the failure that has blocked them, and what to do.
func PrintBlocks(cmd *cobra.Command, blocks []api.PatchBlock, most int) {
	for _, b := range blocks {
		fmt.Fprintf(cmd.OutOrStdout(), "blocked: %s\n  because %s\n  %s\n", blocked.Versions(b, most), blocked.Why(b), Plain(b.Advice))
	}
}
