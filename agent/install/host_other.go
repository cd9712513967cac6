//go:build !windows

package install

import (
	"os/exec"
)

func systemBootID() (string, error) { return readBootID("/proc/sys/kernel/random/boot_id") }

func systemReboot() []string {
	if _, err := exec.LookPath("systemctl"); err != nil {
		return []string{"reboot"}
	}
	return []string{"systemctl", "reboot"}
}

// noteRestart does nothing: package managers record a pending restart themselves.
func noteRestart(string) error { return nil }

// userLoggedOn only matters on Windows.
func userLoggedOn() bool { return false }
