package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/wire/waits"
)

const (
	aptOffFile = "etc/apt/apt.conf.d/99no-unattended"
	aptOff     = `// RedFlag refreshes the package lists and installs updates. Delete this file to let apt do so again.
APT::Periodic::Update-Package-Lists "0";
APT::Periodic::Unattended-Upgrade "0";
`
	// disabledTimers lists the timers that switchOffAutoUpdates has disabled, one on each line.
	disabledTimers = "etc/redflag/disabled-timers"
)

// switchOffAutoUpdates stops a machine from updating itself; an update that is under way finishes. This code is outside of
// the agent on purpose: a node that could ask for it, and then withheld patch sets, would leave the machine without fixes.
func switchOffAutoUpdates(ctx context.Context, m *packages.Machine) error {
	manager := m.Manager()
	if manager == nil {
		return nil
	}
	if manager.Name() == "apt" { // also if unattended-upgrades is installed only later
		path := m.Path(aptOffFile)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := durable.WriteFile(path, []byte(aptOff), 0o644); err != nil {
			return err
		}
	}
	tried := map[string]bool{}
	for name := manager.SelfUpgrades(ctx); name != ""; name = manager.SelfUpgrades(ctx) {
		if tried[name] || !strings.HasSuffix(name, ".timer") {
			return api.Errorf(api.CodeConflict, "the machine is enrolled, but its automatic updates could not be switched off: %s is still on", name).
				WithHint("switch the automatic updates off by hand; with apt, look for a file that overrides /%s", aptOffFile)
		}
		tried[name] = true
		if err := noteDisabledTimer(m, name); err != nil { // first, so that no crash can lose it
			return err
		}
		if err := switchTimer(ctx, m, "disable", name); err != nil {
			return err
		}
	}
	return nil
}

func noteDisabledTimer(m *packages.Machine, name string) error {
	text, _ := m.Fact(disabledTimers) // usually there is none yet
	names := strings.Fields(text)
	if slices.Contains(names, name) {
		return nil
	}
	path := m.Path(disabledTimers)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, []byte(strings.Join(append(names, name), "\n")+"\n"), 0o644)
}

// switchTimer enables or disables a timer, and starts or stops it if systemd is running.
func switchTimer(ctx context.Context, m *packages.Machine, verb, name string) error {
	args := []string{verb, name}
	if m.Exists("run/systemd/system") {
		args = append(args, "--now")
	}
	out, err := exec.CommandContext(ctx, m.Program("systemctl"), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s %s: %w: %s", verb, name, err, out)
	}
	return nil
}

// restoreAutoUpdates undoes switchOffAutoUpdates. It leaves alone what an admin has switched off, or has added to apt's file.
func restoreAutoUpdates(ctx context.Context, m *packages.Machine) error {
	if text, _ := m.Fact(aptOffFile); slices.Equal(aptSettings(text), aptSettings(aptOff)) {
		if err := os.Remove(m.Path(aptOffFile)); err != nil {
			return err
		}
	}
	text, _ := m.Fact(disabledTimers) // there is none with apt
	for name := range strings.FieldsSeq(text) {
		if !hasUnitFile(m.System, name) || isMasked(m.System, name) { // an admin has removed or masked it since
			continue
		}
		if err := switchTimer(ctx, m, "enable", name); err != nil {
			return err
		}
	}
	return os.RemoveAll(m.Path(disabledTimers))
}

// aptSettings returns the lines of a file of apt's configuration, without the comments.
func aptSettings(text string) (settings []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "//") {
			settings = append(settings, line)
		}
	}
	return settings
}

func isMasked(s *system.System, name string) bool {
	target, _ := os.Readlink(s.Path("etc/systemd/system", name)) // usually there is no link
	return target == os.DevNull
}

func hasUnitFile(s *system.System, name string) bool {
	return slices.ContainsFunc([]string{"etc", "usr/lib", "lib"}, func(dir string) bool {
		return s.Exists(filepath.Join(dir, "systemd/system", name))
	})
}

func describeAutoUpdates(ctx context.Context, m *packages.Machine) string {
	manager := m.Manager()
	if manager == nil {
		return "This machine gets no patch sets (operating system updates from RedFlag), because it has none of the supported package managers: " + strings.Join(m.Names(), ", ") + "."
	}
	var lines []string
	for _, name := range m.Updaters(ctx) {
		if name == waits.Snapd {
			lines = append(lines, "Its snaps update automatically (snapd), whatever the maintenance window and the data cap say. To stop that, "+waits.StopUpdater(name)+".")
		} else {
			lines = append(lines, "Its automatic updates are on ("+name+"). To switch them off, repeat the command with --no-auto-updates.")
		}
	}
	return cmp.Or(strings.Join(lines, "\n"), "Its automatic updates are off.")
}
