package patches

import (
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
)

func newPatchesPrefetch() *cobra.Command {
	var flags rollouts.Prefetch
	cmd := &cobra.Command{
		Use:   "prefetch VERSION",
		Short: "Have machines download a patch set, without installing it",
		Long: `Make machines fetch the packages of a patch set, and install nothing.

The command creates a rollout. Each agent fetches what its own machine needs, and keeps it
within agent.mirror_quota. The install then needs no network.`,
		Example: `  redflag patches prefetch 2026-12 --to all --window "mon-fri 20:00-06:00 Europe/Berlin"`,
		Args:    cli.ExactArgs("VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.Start(cmd, api.KindPrefetchPatches, api.PatchesArtifact, args[0])
		},
	}
	flags.Add(cmd)
	return cmd
}
