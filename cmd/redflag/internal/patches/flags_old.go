package patches

import (
	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// WithPackages adds --packages to "agents show". The command then also lists what "patches --agent"
// lists.
func WithPackages(cmd *cobra.Command) *cobra.Command {
	packages := cmd.Flags().Bool("packages", false, "list the outdated packages of the operating system")
	cli.HideFlag(cmd.Flags(), "packages")
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := show(cmd, args); err != nil || !*packages || cli.WantsJSON(cmd) { // the JSON has the packages
			return err
		}
		client, err := cli.Connect(cmd)
		if err != nil {
			return err
		}
		return listPatches(cmd, client, patchesFlags{agent: args[0]})
	}
	return cmd
}
