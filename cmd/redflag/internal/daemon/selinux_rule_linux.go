package daemon

import (
	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/host/selinux"
	"redflag/agent/host/service"
	"redflag/agent/host/system"
	"redflag/cmd/redflag/internal/cli"
)

// newSELinuxRule is the hidden command of redflag-agent.service.
func newSELinuxRule() *cobra.Command {
	return &cobra.Command{
		Use:     "selinux-rule DIR",
		Short:   "Tell SELinux where an agent's data directory has programs, so that a relabel keeps their label",
		Example: "  redflag selinux-rule " + service.DefaultDataDir,
		Args:    cli.ExactArgs("DIR"),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return selinux.AddRules(cmd.Context(), &system.System{}, agent.ProgramDirs(args[0])...)
		},
	}
}
