package daemon

import (
	"github.com/spf13/cobra"

	"redflag/agent/host/selinux"
	"redflag/agent/host/service"
	"redflag/agent/host/system"
	"redflag/cmd/redflag/internal/cli"
)

// newSELinuxRule is the hidden command of redflag-agent.service.
func newSELinuxRule() *cobra.Command {
	return &cobra.Command{
		Use:     "selinux-rule DIR",
		Short:   "Tell SELinux that a directory has programs, so that a relabel keeps their label",
		Example: "  redflag selinux-rule " + service.DefaultDataDir + "/artifacts",
		Args:    cli.ExactArgs("DIR"),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return selinux.AddRule(cmd.Context(), &system.System{}, args[0])
		},
	}
}
