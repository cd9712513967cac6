//go:build !windows

package install

import (
	"context"
	"os/exec"
	"time"

	"redflag/agent/host/comeback"
	"redflag/agent/host/process"
	"redflag/agent/host/system"
)

func systemBootID() (string, error) { return readBootID("/proc/sys/kernel/random/boot_id") }

func (h *Host) systemReboot(ctx context.Context) []string {
	if _, err := exec.LookPath("systemctl"); err != nil {
		return []string{"reboot"}
	}
	if h.Machine != nil && comeback.IsShutdownBlocked(ctx, h.Machine.System) { // the caller has overruled that, which systemd 257 must be told
		return []string{"systemctl", "reboot", "--ignore-inhibitors"}
	}
	return []string{"systemctl", "reboot"}
}

// notePendingReboot does nothing on this system, because package managers record a pending reboot themselves.
func notePendingReboot(string) error { return nil }

// userLoggedOn always returns false, because only on Windows does a logged-on user delay a reboot.
func userLoggedOn() bool { return false }

// hasOtherServiceManager reports whether restartWithoutSystemd works on the machine.
func hasOtherServiceManager(s *system.System) bool { return s.Exists("run/openrc/softlevel") }

// restartWithoutSystemd restarts or starts a service of OpenRC.
func restartWithoutSystemd(ctx context.Context, name string, within time.Duration) error {
	_, err := process.Ask(ctx, process.Question{Argv: []string{"rc-service", name, "restart"}, Timeout: within})
	return err
}
