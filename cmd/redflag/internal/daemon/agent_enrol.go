package daemon

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"redflag/agent"
	"redflag/agent/cluster/identity"
	"redflag/agent/host/service"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/configfile"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/textfile"
	"redflag/packaging"
	"redflag/trust/pki"
)

func newAgentEnrol() *cobra.Command {
	cfg := agent.Config{DataDir: service.DefaultDataDir}
	var system, noAutoUpdates bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "enrol",
		Short: "Enrol this machine and start its agent as a service",
		Long: `Enrol this machine and start its agent as a service.

redflag token create prints this command, ready to paste. It needs root on Linux. It writes
/etc/redflag/agent.yaml unless that exists, and does not store the token. On a machine that is
already enrolled, it only starts the service, and applies --system, --allow-reboot,
--no-auto-updates and --no-override-holds. It ends by saying what the machine may do.

After chroot DIR, it enrols the system in DIR under the name in its /etc/hostname. With
systemd, the service then starts when that system boots.`,
		Example: "  redflag agent enrol --node eu1.example.org:7420 --region eu-west --system --token -",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runtime.GOOS != "linux" || os.Geteuid() != 0 {
				return api.Errorf(api.CodeDenied, "this command needs root on Linux").
					WithHint("run it with sudo on this machine, or run redflag agent with the same token, node and region")
			}
			if cfg.Token == "-" {
				var err error
				if cfg.Token, err = readToken(cmd); err != nil {
					return err
				}
			}
			cfg.Version = cmd.Root().Version
			if err := enrolMachine(cmd, cfg, timeout); err != nil {
				return err
			}
			o := service.Options{System: system || cfg.AllowReboot || noAutoUpdates, Restart: cfg.NoOverrideHolds, KeepUnit: true}
			return finishEnrolment(cmd, o, noAutoUpdates)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.Token, "token", "", "enrolment token, or - to read it from standard input, so that other users cannot see it in the process list")
	f.StringSliceVar(&cfg.Nodes, "node", nil, "mesh host:port of a node; may be repeated")
	f.StringVar(&cfg.Region, "region", "", "region of this machine")
	f.StringVar(&cfg.ID, "id", "", "ID of this agent in the cluster (default: the host name)")
	f.StringToStringVar(&cfg.Labels, "label", nil, "label to enrol with, KEY=VALUE, if the token allows it; may be repeated")
	f.BoolVar(&system, "system", false, "allow the agent to change the whole system, which patches, packages and scripts require")
	f.BoolVar(&cfg.AllowReboot, "allow-reboot", false, "allow commands and patch sets to reboot this machine; implies --system")
	f.BoolVar(&noAutoUpdates, "no-auto-updates", false, "switch off this machine's own automatic updates, such as unattended-upgrades; implies --system")
	f.BoolVar(&cfg.NoOverrideHolds, "no-override-holds", false, noOverrideHelp)
	f.DurationVar(&timeout, "timeout", time.Minute, "how long to wait for a node")
	return cmd
}

// maxTokenLine is the most that readToken reads, in bytes. The parser of tokens has a lower limit.
const maxTokenLine = 4 << 10

// readToken returns the first line of standard input.
func readToken(cmd *cobra.Command) (string, error) {
	if f, ok := cmd.InOrStdin().(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprint(cmd.ErrOrStderr(), "Enrolment token: ")
	}
	read := make(chan string, 1)
	go func() { // Ctrl-C does not interrupt a read
		line, _ := bufio.NewReader(io.LimitReader(cmd.InOrStdin(), maxTokenLine)).ReadString('\n') // the last line may lack its end
		read <- strings.TrimSpace(line)
	}()
	select {
	case <-cmd.Context().Done():
		return "", cmd.Context().Err()
	case token := <-read:
		if token == "" {
			return "", api.Errorf(api.CodeInvalid, "standard input has no token").
				WithHint("pipe the token into the command; use docker exec with -i, and ssh without -n")
		}
		return token, nil
	}
}

func enrolMachine(cmd *cobra.Command, cfg agent.Config, timeout time.Duration) error {
	configured, err := adoptAgentConfig(&cfg)
	if err != nil {
		return err
	}
	if cfg.ID == "" && service.InChroot() { // the kernel has the name of the machine outside
		if cfg.ID, err = configuredHostName("/etc/hostname"); err != nil {
			return err
		}
		// An installer gives both the same name on purpose, and debootstrap by accident.
		if outside, _ := os.Hostname(); cfg.ID == "" || cfg.ID == outside {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: this command runs in a chroot whose /etc/hostname has no name of its own, so the machine enrols as %s, the name of the host outside the chroot\n"+
				"  next: to use another name, run redflag agent reset-identity --data-dir /var/lib/redflag-agent, and enrol again with --id NAME\n", outside)
		}
	}
	id, fresh, err := enrolWithin(cmd, cfg, timeout)
	if cfg.ID == "" && api.ReasonOf(err) == api.ReasonNameOfNode {
		host, _ := os.Hostname() // the first attempt has read it
		cfg.ID = host + "-host"
		fmt.Fprintf(cmd.OutOrStdout(), "the host name %s is already the name of a node, so in RedFlag this machine is called %s\n", host, cfg.ID)
		id, fresh, err = enrolWithin(cmd, cfg, timeout)
	}
	switch {
	case err != nil:
		return err
	case fresh:
		fmt.Fprintf(cmd.OutOrStdout(), "enrolled as %s in region %s\n", id.ID, id.Region)
	default:
		fmt.Fprintf(cmd.OutOrStdout(), "enrolled already as %s in region %s, and this machine keeps that identity; to enrol it as a new machine, see: redflag agent reset-identity --help\n", id.ID, id.Region)
	}
	if !configured {
		if err := writeAgentConfig(id.Region, cfg.Nodes); err != nil {
			return err
		}
	}
	if cfg.AllowReboot {
		err = switchOn(service.ConfigFile(), "allow-reboot")
	}
	if cfg.NoOverrideHolds && err == nil {
		err = switchOn(service.ConfigFile(), "no-override-holds")
	}
	return err
}

// enrolWithin tries to enrol until the timeout. Of the attempts that fail, it shows only the first.
func enrolWithin(cmd *cobra.Command, cfg agent.Config, timeout time.Duration) (id pki.Identity, fresh bool, err error) {
	advice := "open the port of " + strings.Join(cfg.Nodes, " or ") + " in the firewall, so that this machine can connect; if the port is already open, check this machine's clock"
	told := false
	hideAttempt := func(_ hclog.Level, message string, args ...any) bool {
		if message != identity.Retrying {
			return false
		}
		if !told {
			cause := args[slices.Index(args, any(telemetry.KeyError))+1]
			cli.Warn(cmd, cli.Plain(fmt.Sprintf("no node answers yet, so this command keeps trying for up to %s: %v", timeout, cause)), advice)
		}
		told = true
		return true
	}
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: cmd.ErrOrStderr(), Level: hclog.Warn, DisableTime: true, Exclude: hideAttempt})
	a, err := agent.New(cfg)
	if err != nil {
		return id, false, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
	defer cancel()
	id, fresh, err = a.Enrol(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = api.Errorf(api.CodeUnavailable, "the enrolment failed, because no node answered within %s", timeout).WithHint("%s; then repeat the command", advice)
	}
	return id, fresh, err
}

// configuredHostName returns the name that a system takes from a file when it boots, or "" if there is none.
func configuredHostName(path string) (string, error) {
	text, err := textfile.Read(path, textfile.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	for line := range strings.Lines(string(text)) {
		if name := strings.TrimSpace(line); name != "" && name[0] != '#' {
			if !api.ValidID(name) {
				return "", api.Errorf(api.CodeInvalid, "the host name in %s is not a valid agent ID", path).WithHint("pass --id with another name for this machine")
			}
			return name, nil
		}
	}
	return "", err
}

func writeAgentConfig(region string, nodes []string) error {
	if err := os.MkdirAll(filepath.Dir(service.ConfigFile()), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(service.ConfigFile(), []byte(packaging.AgentConfig(region, nodes)), 0o644)
}

// switchOn sets a key to true in a configuration file, and keeps the rest with its comments.
func switchOn(path, key string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	text, err := textfile.Read(path, textfile.MaxSize)
	if err != nil {
		return err
	}
	line, earlier := key+": true\n", regexp.MustCompile(`(?m)^#?`+key+`:.*\n?`) // it sets the key, or shows how to
	before, after := string(text), ""
	if at := earlier.FindStringIndex(before); at != nil {
		before, after = before[:at[0]], earlier.ReplaceAllString(before[at[1]:], "")
	} else {
		before += "\n"
	}
	return durable.WriteFile(path, []byte(before+line+after), info.Mode().Perm())
}

// adoptAgentConfig completes cfg from the service's configuration file, and reports whether the file
// exists. It refuses values that contradict the file, because the service would not start with them.
func adoptAgentConfig(cfg *agent.Config) (bool, error) {
	var file struct{ ID, Region, Root string }
	err := configfile.Read(service.ConfigFile(), &file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return true, fmt.Errorf("read %s: %w", service.ConfigFile(), err)
	}
	cfg.RootFile = file.Root
	for flag, value := range map[*string]string{&cfg.ID: file.ID, &cfg.Region: file.Region} {
		if *flag == "" {
			*flag = value
		} else if value != "" && value != *flag {
			return true, api.Errorf(api.CodeConflict, "cannot enrol this machine, because the agent ID or region does not match the config file: %s has %s, but this command specifies %s", service.ConfigFile(), value, *flag).WithHint("edit the file or change the command, so that they agree")
		}
	}
	return true, nil
}
