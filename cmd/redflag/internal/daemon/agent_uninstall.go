package daemon

import (
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentUninstall() *cobra.Command {
	var dataDir string
	var yes bool
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove RedFlag from this machine, and give it back its automatic updates",
		Long: `Remove RedFlag from this machine, and give it back its automatic updates.

The command stops the agent, lets package managers and container engines download directly
again, makes the package manager hold the packages that are excluded on this machine, and
switches on the automatic updates that the enrolment has switched off. It then deletes the
agent's identity, data, configuration and service, and the program itself.

Everything that RedFlag has installed stays: packages, containers, and your own software in
the data directory. The program stays if the machine also runs a node, a timer or a notifier.

The command refuses while the agent is carrying out a command, or while GRUB is held because a
new kernel is untested or has failed. On a RAUC device, first enable rauc-mark-good.service.
If the command is interrupted, repeat it.`,
		Example: "  sudo redflag agent uninstall\n  sudo redflag agent uninstall --yes",
		Args:    cli.ExactArgs(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return uninstallAgent(cmd, dataDir, yes) },
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "", "data directory of the agent (default: the one that its service uses)")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func cannotUninstall() error {
	return api.Errorf(api.CodeDenied, "this command needs root on Linux").
		WithHint("run it with sudo; on Windows, uninstall RedFlag like any other program")
}
