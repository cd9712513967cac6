package daemon

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/host/service"
	"redflag/agent/host/system"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/configfile"
	"redflag/internal/base/textfile"
)

// finishEnrolment starts the agent of an enrolled machine, and says what the machine may do.
func finishEnrolment(cmd *cobra.Command, o service.Options, noAutoUpdates bool) error {
	p := patchingOf(cmd, service.DefaultDataDir)
	machine := p.machine
	if err := agent.RequestScan(service.DefaultDataDir); err != nil {
		return err
	}
	stillOn := p.takeOver(cmd.Context(), noAutoUpdates) // an error does not keep the agent from starting
	result, err := startEnrolled(cmd, machine.System, o)
	if err != nil {
		if noAutoUpdates && stillOn == nil {
			cli.Warn(cmd, "this machine currently gets no updates at all: its automatic updates are off, and the agent has not started", "correct the error, and repeat the enrolment command")
		}
		return errors.Join(err, stillOn)
	}
	may, err := describePermissions(machine.System)
	if err != nil {
		return errors.Join(err, stillOn)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s\n%s\n%s\n  next: %s\n", result.Done, may, describeAutoUpdates(cmd.Context(), machine), result.Next)
	return stillOn
}

// startEnrolled starts the agent's service. If the package installed a unit, that unit is kept.
func startEnrolled(cmd *cobra.Command, s *system.System, o service.Options) (service.Result, error) {
	if _, err := exec.LookPath("systemctl"); err == nil && service.InChroot() {
		o.Init = "systemd"
		o.Offline = true
		return service.Install(cmd.Context(), o)
	}
	if !s.Exists("run/systemd/system") {
		return service.Result{
			Done: "systemd is not running, so the agent was not started",
			Next: fmt.Sprintf("start the agent with redflag agent install-service, or in a container with: redflag agent --config %s --data-dir %s", service.ConfigFile(), service.DefaultDataDir),
		}, nil
	}
	result, err := service.Install(cmd.Context(), o)
	result.Done += ", and scans for missing updates"
	result.Next = "if you have not set up patching yet, enrol all machines, and then run on your computer: redflag patches setup"
	return result, err
}

// describePermissions reads the service's files, because an earlier enrolment may have allowed more than this one.
func describePermissions(s *system.System) (string, error) {
	var file struct {
		AllowReboot bool `yaml:"allow-reboot"`
	}
	err := configfile.Read(s.Path(service.ConfigFile()), &file)
	switch {
	case err != nil:
		return "", fmt.Errorf("read %s: %w", service.ConfigFile(), err)
	case hasSandbox(s):
		return "This machine is not allowed to install patches. To allow that, repeat the command with --system or --allow-reboot.", nil
	case file.AllowReboot:
		return "This machine may install patches and reboot.", nil
	default:
		return "This machine may install patches, but not reboot. To allow reboots, repeat the command with --allow-reboot.", nil
	}
}

var liftsSandbox = regexp.MustCompile(`(?m)^ProtectSystem=(no|false|off)\s*$`)

// hasSandbox reports whether systemd runs the agent, and no drop-in lets it change the system.
func hasSandbox(s *system.System) bool {
	const units, unit = "etc/systemd/system/", service.Name + ".service"
	enabled, _ := filepath.Glob(s.Path(units, "*.wants", unit)) // the patterns are correct
	dropIns, _ := filepath.Glob(s.Path(units, unit+".d", "*.conf"))
	return len(enabled) > 0 && !slices.ContainsFunc(dropIns, func(path string) bool {
		text, err := textfile.Read(path, textfile.MaxSize)
		return err == nil && liftsSandbox.Match(text)
	})
}
