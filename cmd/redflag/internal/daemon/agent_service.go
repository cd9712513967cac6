package daemon

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/host/service"
	"redflag/cmd/redflag/internal/cli"
)

// newAgentService installs the service on a machine where the binary was
// copied rather than installed from a package.
func newAgentService() *cobra.Command {
	var o service.Options
	var cfg agent.Config
	var unitDir string
	cmd := &cobra.Command{
		Use:   "install-service",
		Short: "Run the agent as a service on this machine",
		Long: `Run the agent as a service on this machine.

On Linux this writes a hardened systemd unit, a script for OpenRC, or a plain init script
where there is neither, and starts it. The service runs this binary with
/etc/redflag/agent.yaml. Under systemd it needs --system to install packages of the
operating system or system images, run script bundles and reboot.

On Windows this copies the binary to Program Files and registers a service, which reads
C:\ProgramData\RedFlag\agent.yaml and writes to the event log.

With --node, this command writes --node, --region, --id and --token to that file, and keeps
its other values. The agent enrols as soon as it reaches the node.`,
		Example: `  redflag agent install-service --system
  redflag agent install-service --node 10.0.0.5:7420 --region eu-west --token rf1.…
  redflag agent install-service --init openrc --data-dir /data/redflag --no-start`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cmd.Flags().Changed("unit-dir") {
				o.Dir, o.Init = unitDir, cmp.Or(o.Init, "systemd")
			}
			if o.Config, err = cfg.EnrolmentFlags(); err != nil {
				return err
			}
			return installService(cmd, o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Init, "init", "", "service manager on Linux: systemd, openrc or script (default: the one this machine uses)")
	f.StringVar(&unitDir, "unit-dir", "/etc/systemd/system", "directory for the systemd unit; with --init openrc or script, directory for the init script, which otherwise goes to /etc/init.d")
	f.StringVar(&o.DataDir, "data-dir", "", "data directory of the agent (default: the directory that the installed service uses; for a new service /var/lib/redflag-agent, or on Windows a folder beside agent.yaml)")
	f.BoolVar(&o.System, "system", false, "allow the agent to change the whole system: packages, scripts, reboots")
	f.BoolVar(&o.NoStart, "no-start", false, "install the service, but do not start it")
	f.StringSliceVar(&cfg.Nodes, "node", nil, "mesh host:port of a node to enrol with; may be repeated")
	f.StringVar(&cfg.Region, "region", "", "region of this machine; needs --node")
	f.StringVar(&cfg.ID, "id", "", "ID of this agent in the cluster; needs --node (default: the host name)")
	f.StringVar(&cfg.Token, "token", "", "enrolment token; needs --node")
	return cmd
}

func installService(cmd *cobra.Command, o service.Options) error {
	result, err := service.Install(cmd.Context(), o)
	if err != nil {
		return err
	}
	// This write fails under Windows Installer, which gives its programs no standard output.
	fmt.Fprintf(cmd.OutOrStdout(), "%s\n  next: %s\n", result.Done, result.Next)
	return nil
}

// newAgentRunService is the hidden command that Windows starts as the service.
func newAgentRunService() *cobra.Command {
	return &cobra.Command{
		Use:     "run-service",
		Short:   "Run the agent for the service control manager of Windows",
		Example: "  redflag agent run-service",
		Args:    cli.ExactArgs(),
		Hidden:  true,
		RunE:    func(cmd *cobra.Command, _ []string) error { return service.Run(cmd.Context()) },
	}
}
