package main

import "github.com/spf13/cobra"

// withPackages adds --packages to "agents show". The command then also lists what "patches --agent"
// lists.
func withPackages(cmd *cobra.Command) *cobra.Command {
	packages := cmd.Flags().Bool("packages", false, "list the outdated packages of the operating system")
	hide(cmd.Flags(), "packages")
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := show(cmd, args); err != nil || !*packages || WantsJSON(cmd) { // the JSON has the packages
			return err
		}
		client, err := connect(cmd)
		if err != nil {
			return err
		}
		return listPatches(cmd, client, patchesFlags{agent: args[0]})
	}
	return cmd
}
