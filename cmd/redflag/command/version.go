package command

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// versionLine is what both `redflag version` and `redflag --version` print.
func versionLine(version string) string {
	return fmt.Sprintf("redflag %s (%s, %s/%s)\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func newVersionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this binary",
		Example: "  redflag version --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			version := cmd.Root().Version
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), map[string]string{
					"version": version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
				})
			}
			_, err := fmt.Fprint(cmd.OutOrStdout(), versionLine(version))
			return err
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}
