package artifacts

import (
	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// newArtifactListCommand returns "artifacts list", which does the same as "artifacts".
func newArtifactListCommand() *cobra.Command {
	return cli.WithLimit(&cobra.Command{
		Use:    "list",
		Short:  "List published artifacts, as redflag artifacts does",
		Hidden: true,
		Args:   cli.ExactArgs(),
		RunE:   listArtifacts,
	})
}
