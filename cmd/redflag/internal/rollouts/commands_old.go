package rollouts

import (
	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// newCommandsList returns "commands list", which does the same as "commands".
func newCommandsList() *cobra.Command {
	var f commandFilter
	cmd := &cobra.Command{
		Use:    "list",
		Short:  "List commands, as redflag commands does",
		Hidden: true,
		Args:   cli.ExactArgs(),
		RunE:   func(cmd *cobra.Command, _ []string) error { return f.list(cmd) },
	}
	f.add(cmd)
	return cmd
}
