//go:build !windows

package install

import "os/exec"

func systemBootID() (string, error) { return readBootID("/proc/sys/kernel/random/boot_id") }

func systemReboot() []string {
	if _, err := exec.LookPath("systemctl"); err != nil {
		return []string{"reboot"}
	}
	return []string{"systemctl", "reboot"}
}

// notePendingReboot does nothing on this system, because package managers record a pending reboot themselves.
func notePendingReboot(string) error { return nil }

// userLoggedOn always returns false, because only on Windows does a logged-on user delay a reboot.
func userLoggedOn() bool { return false }
