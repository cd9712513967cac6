package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/waits"
)

const (
	aptOffFile = "etc/apt/apt.conf.d/99no-unattended"
	aptOff     = `// RedFlag refreshes the package lists and installs updates. Delete this file to let apt do so again.
APT::Periodic::Update-Package-Lists "0";
APT::Periodic::Unattended-Upgrade "0";
`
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
		args := []string{"disable", name}
		if m.Exists("run/systemd/system") {
			args = append(args, "--now")
		}
		out, err := exec.CommandContext(ctx, m.Program("systemctl"), args...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("systemctl disable %s: %w: %s", name, err, out)
		}
	}
	return nil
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
