package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/agent"
	"redflag/agent/host/service"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/outbound"
)

func newAgentCommand() *cobra.Command {
	var cfg agent.Config
	var down, up, budget, metered, reboot, demoDir string
	var windows, secretPaths []string
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Enrol this machine, and run or inspect its agent",
		Long: `Run the agent on this machine.

The agent enrols once, with --token. It then polls the nearest node, installs
payloads that the operator has signed and the cluster has commanded, and shares
pieces with the peers of its region. Once enrolled it needs only --data-dir.
It listens on one port, for swarm peers only.`,
		Example: `  REDFLAG_TOKEN=rf1.… redflag agent --region eu-west --node 10.0.0.5:7420 --data-dir /var/lib/redflag-agent
  redflag agent --data-dir /var/lib/redflag-agent --upload-limit 2mbit`,
		Args:        cli.ExactArgs(),
		Annotations: map[string]string{cli.HasLog: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			// Scripts and modules run in directories of their own, where a relative
			// path would lead elsewhere.
			if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil {
				return fmt.Errorf("find the data directory: %w", err)
			}
			if err := secreturl.HidePaths(secretPaths); err != nil {
				return cli.Usagef("--secret-path: %w", err)
			}
			cfg.LogOutput = telemetry.NewOutput(os.Stderr)
			cfg.Logger = telemetry.NewLogger("agent", cfg.LogOutput, cfg.Debug)
			warn := func(text string) { cfg.Logger.Warn("misleading configuration", "warning", text) }
			outbound.PrepareProxies(warn)
			installed := func(flag string) bool { return isInstalled(cmd, flag, cfg.DataDir) }
			if cfg.DownloadLimit, err = cli.RateFlag("--download-limit", down, installed("download-limit"), warn); err != nil {
				return err
			}
			if cfg.UploadLimit, err = cli.RateFlag("--upload-limit", up, installed("upload-limit"), warn); err != nil {
				return err
			}
			if text := cli.ValueWarning("--versions-budget", api.SettingBytes, budget); text != "" {
				warn(text)
			}
			cfg.VersionsBudget, err = keepBytes(budget)
			if err != nil {
				return err
			}
			if cfg.Metered, err = parseMetered(metered); err != nil {
				return err
			}
			if cfg.Windows, err = ownWindows(windows, installed("window"), warn); err != nil {
				return err
			}
			if demoDir != "" {
				cfg.Machine = packages.Guest(demoDir)
			}
			cfg.RebootCommand = strings.Fields(reboot)
			cfg.Version = cmd.Root().Version
			cmd.Flags().Visit(func(f *pflag.Flag) { cfg.Flags = append(cfg.Flags, f.Name) })
			if err := agent.RunSuccessor(cfg.DataDir); err != nil { // HandOver does not read a configuration from a pipe
				return err
			}
			cfg.AfterCommand = debug.FreeOSMemory // a download leaves buffers that an idle agent does not need
			a, err := agent.New(cfg)
			if err != nil {
				return err
			}
			ctx, stop := service.UntilStopped(cmd.Context())
			defer stop()
			splitStaticHugePages()
			go whenQuiet(ctx, heapBytes, returnMemory)
			err = a.Run(ctx)
			if errors.Is(err, install.ErrRestart) {
				return agent.Restart(cfg.DataDir, cmd.ErrOrStderr())
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.ID, "id", "", "ID of this agent in the cluster (default: the host name)")
	f.StringVar(&cfg.Region, "region", "", "region of this machine; required for enrolment")
	f.StringToStringVar(&cfg.Labels, "label", nil, "label to enrol with, KEY=VALUE, if the token allows it; may be repeated")
	f.StringSliceVar(&cfg.Nodes, "node", nil, "mesh host:port of a node to enrol with; may be repeated")
	f.StringVar(&cfg.Token, "token", "", "enrolment token; required for enrolment only")
	f.StringVar(&cfg.RootFile, "root", "", "root.json file with the signing keys to trust; it is used instead of the root hash in the token")
	f.StringVar(&cfg.DataDir, "data-dir", "redflag-agent", "directory for identity, journal, payloads and installed versions")
	f.StringVar(&cfg.SwarmAddr, "swarm-listen", "", "host:port for swarm peers; port 0 picks a free port (default: port 7424, or a free one if that is taken)")
	f.StringVar(&down, "download-limit", "unlimited", "download rate limit of this machine, such as 8mbit; the stricter of this and the cluster's limit applies")
	f.StringVar(&up, "upload-limit", "unlimited", "upload rate limit of this machine, such as 2mbit; the stricter of this and the cluster's limit applies")
	f.StringVar(&cfg.ModulesDir, "modules-dir", install.DefaultModulesDir, "directory of update modules")
	f.IntVar(&cfg.KeepVersions, "keep-versions", 2, "previous versions of each artifact to keep for a rollback")
	f.StringVar(&budget, "versions-budget", "", "disk space for the previous versions of one artifact, such as 2GiB; at least one previous version is always kept")
	f.StringArrayVar(&windows, "window", nil, "maintenance window of this machine, such as \"daily 22:00-04:00 Europe/Berlin\"; name a zone, or local for this machine's; may be repeated")
	f.StringVar(&metered, "metered", "auto", "whether this machine's link is metered: yes, no, or auto to ask NetworkManager")
	f.BoolVar(&cfg.OSUpdates, "os-updates", false, "let apt and dnf fetch packages through the mesh when the cluster setting agent.packages asks for it")
	f.StringArrayVar(&secretPaths, "secret-path", nil, "URL of a repository whose path contains a secret to hide from the nodes; write * in place of the secret, as in https://dl.example.com/*; may be repeated")
	f.BoolVar(&cfg.AllowReboot, "allow-reboot", false, "allow redflag agents reboot and patch sets to reboot this machine")
	f.StringSliceVar(&cfg.RebootDespite, "reboot-despite", nil, "what defers no reboot of this machine: passphrase (if you unlock its disk from afar), services (that nothing starts again) or inhibitors; may be repeated")
	f.BoolVar(&cfg.NoOverrideHolds, "no-override-holds", false, noOverrideHelp)
	f.BoolVar(&cfg.NoMarkGood, "no-mark-good", false, "do not mark the booted RAUC slot as good after a boot, because another updater manages the slots")
	f.StringVar(&reboot, "reboot-command", "", "program and arguments that reboot this machine (default: systemctl reboot, else reboot or shutdown.exe)")
	f.StringVar(&cfg.BootIDFile, "boot-id-file", "", "file whose content changes with each boot (default: the kernel's boot_id)")
	f.BoolVar(&cfg.Debug, "debug", false, "write debug logs, regardless of the cluster's debug setting")
	f.StringVar(&demoDir, "demo-dir", "", "for redflag demo: leave this machine's packages alone, and let scans write only to this directory")
	_ = f.MarkHidden("demo-dir") // the flag exists
	cmd.AddCommand(newAgentEnrol(), newAgentUninstall(), newAgentLeave(), newAgentReturn(), newAgentRunService())
	cmd.AddCommand(newAgentProve(), newAgentRunTransaction(), newAgentService(), newAgentLabel(), newAgentStatus(), newAgentHold(), newAgentImport(), newAgentReset(), newAgentPackages(), newAgentImages())
	return cmd
}

// isInstalled reports whether the value of a flag may be that of a unit, a container or a configuration. Such a value
// must keep its meaning and let the agent start, because an agent updates itself while nobody looks.
func isInstalled(cmd *cobra.Command, flag, dataDir string) bool {
	isService := os.Getpid() == 1 || os.Getppid() == 1
	return !cli.OnCommandLine(cmd, flag) || isService || isEnrolled(dataDir)
}

// ownWindows reads --window. An installed window without a zone stays in UTC. A new one must name its zone, because it
// is installed at the next start.
func ownWindows(values []string, installed bool, warn func(string)) ([]api.Window, error) {
	const advice = "add a zone such as Europe/Berlin, or local for that of this machine"
	if cli.LacksZone(values) {
		if !installed {
			return nil, cli.Usagef("--window names no time zone\n  next: %s", advice)
		}
		warn("--window names no time zone, so it is in UTC; " + advice)
	}
	return cli.WindowsInUTC(values)
}

func keepBytes(budget string) (int64, error) {
	if budget == "" {
		return 0, nil
	}
	b, err := api.ParseBytes(budget)
	if err != nil {
		return 0, cli.Usagef("--versions-budget: %w", err)
	}
	return int64(b), nil
}

func parseMetered(s string) (*bool, error) {
	if strings.EqualFold(s, "auto") {
		return nil, nil //nolint:nilnil // ask the system
	}
	if metered, err := api.ParseBool(s); err == nil {
		return &metered, nil
	}
	return nil, cli.Usagef("--metered %.20q is not valid: use yes, no or auto", s)
}

// newAgentProve is the hidden command that a running agent executes with a new
// binary before it switches to it.
func newAgentProve() *cobra.Command {
	var cfg agent.Config
	cmd := &cobra.Command{
		Use:     "prove",
		Short:   "Poll once with the identity of the running agent, to prove that this binary works",
		Example: "  redflag agent prove --data-dir /var/lib/redflag-agent",
		Args:    cli.ExactArgs(),
		Hidden:  true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Version = cmd.Root().Version
			return agent.Prove(cmd.Context(), cfg)
		},
	}
	cmd.Flags().StringVar(&cfg.DataDir, "data-dir", "", "data directory of the agent")
	return cmd
}

// newAgentRunTransaction is the hidden command with which an agent runs a package manager
// in a process of its own.
func newAgentRunTransaction() *cobra.Command {
	return &cobra.Command{
		Use:     transaction.HelperArgs[1] + " DIR",
		Short:   "Run the package manager as an agent has prepared it in DIR",
		Example: "  redflag agent run-transaction /var/lib/redflag-agent/artifacts/app/transaction",
		Args:    cli.ExactArgs("DIR"),
		Hidden:  true,
		RunE:    func(_ *cobra.Command, args []string) error { return transaction.Help(args[0]) },
	}
}
