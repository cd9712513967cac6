package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"redflag/agent/fetch"
	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/agent/packages/apt"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentPackages() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "packages",
		Short: "Let apt, dnf and zypper on this machine fetch packages through the mesh",
		Long: `Let apt, dnf and zypper on this machine fetch packages through the mesh.

The package managers keep their sources, and check signatures and hashes as before.
They get each file from the agent of this machine, which gets it from peers or from a
node of the region. They directly fetch any file that the agent cannot provide, such
as files from hosts that are not in the setting mirror.origins.

dnf 5 needs its plugin for actions. zypper waits 25 seconds for the agent, and then
fetches what is missing; since libzypp 17.38.16 it fetches everything by itself.
Patch sets need no plugin.`,
		Example: "  redflag agent packages enable\n  redflag agent packages disable",
	}
	cmd.AddCommand(newAgentPackagesEnable(), newAgentPackagesDisable())
	return cmd
}

func newAgentPackagesEnable() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:     "enable",
		Short:   "Make package managers fetch packages through the agent",
		Example: "  redflag agent packages enable --data-dir /var/lib/redflag-agent",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := filepath.Abs(dataDir)
			if err != nil {
				return err
			}
			binary, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find own binary: %w", err)
			}
			managers, err := packages.Of(&system.System{}).Enable(cmd.Context(), binary, fetch.Socket(dir))
			if err != nil {
				return err
			}
			return printEnabled(cmd, managers)
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "/var/lib/redflag-agent", "data directory of the agent")
	return cmd
}

func printEnabled(cmd *cobra.Command, managers []packages.Enabled) error {
	var through []string
	text := ""
	for _, m := range managers {
		if m.Bypass == "" {
			through = append(through, m.Name)
		} else {
			text += m.Name + " downloads packages directly instead of through the agent, ignoring rate limits and the data cap: " + m.Bypass + "; patch sets (the updates that you approve in RedFlag) still come through the agent\n"
		}
	}
	if through != nil {
		text = strings.Join(through, ", ") + ": packages come through the agent\n" + text
	}
	return cli.Printf(cmd, "%s  next: on an operator's computer, allow the nodes to download from this machine's package repositories: redflag mirror origins --allow HOST\n", text)
}

func newAgentPackagesDisable() *cobra.Command {
	return &cobra.Command{
		Use:     "disable",
		Short:   "Make package managers fetch packages directly again",
		Example: "  redflag agent packages disable",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			managers, err := packages.Of(&system.System{}).Disable()
			if err != nil {
				return err
			}
			text := "nothing to disable: no package manager used the agent"
			if len(managers) > 0 {
				text = strings.Join(managers, ", ") + ": packages come from their sources again"
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		},
	}
}

// newAptMethod is the hidden command that apt starts to fetch files.
func newAptMethod() *cobra.Command {
	cfg := apt.Config{}
	cmd := &cobra.Command{
		Use:     "apt-method http|https",
		Short:   "Fetch files for apt, which starts this program",
		Example: "  redflag apt-method --socket /var/lib/redflag-agent/mirror/socket http",
		Args:    cli.ExactArgs("http|https"),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.Scheme, cfg.In, cfg.Out = args[0], cmd.InOrStdin(), cli.Raw(cmd.OutOrStdout())
			if cfg.Own == "" {
				cfg.Own = "/usr/lib/apt/methods/" + cfg.Scheme
			}
			return apt.Run(cmd.Context(), cfg)
		},
	}
	cmd.Flags().StringVar(&cfg.Socket, "socket", fetch.Socket("/var/lib/redflag-agent"), "socket of the agent")
	cmd.Flags().StringVar(&cfg.PatchSet, "patch-set", "", "file with the patch set that apt installs")
	cmd.Flags().StringVar(&cfg.Own, "own", "", "apt's own program for the scheme (default: in /usr/lib/apt/methods)")
	return cmd
}

// newPluginCommands returns the hidden commands that the plugins of package managers start.
func newPluginCommands() (all []*cobra.Command) {
	for _, plugin := range packages.Plugins() {
		var socket string
		cmd := &cobra.Command{
			Use:     plugin.PluginCommand(),
			Short:   "Put files into the cache of " + plugin.Name() + ", whose plugin starts this program",
			Example: "  redflag " + plugin.PluginCommand() + " --socket /var/lib/redflag-agent/mirror/socket",
			Args:    cli.ExactArgs(),
			Hidden:  true,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return plugin.RunPlugin(cmd.Context(), socket, cmd.InOrStdin(), cli.Raw(cmd.OutOrStdout()))
			},
		}
		cmd.Flags().StringVar(&socket, "socket", fetch.Socket("/var/lib/redflag-agent"), "socket of the agent")
		all = append(all, cmd)
	}
	return all
}
