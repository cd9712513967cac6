//go:build !windows

package install

import (
	"os/exec"
	"syscall"
)

// diskFull lists the errors of a full disk.
var diskFull = []error{syscall.ENOSPC, syscall.EDQUOT}

func systemBootID() (string, error) { return readBootID("/proc/sys/kernel/random/boot_id") }

func systemReboot() []string {
	if _, err := exec.LookPath("systemctl"); err != nil {
		return []string{"reboot"}
	}
	return []string{"systemctl", "reboot"}
}

// noteRestart does nothing: package managers record a pending restart themselves.
func noteRestart(string) error { return nil }
