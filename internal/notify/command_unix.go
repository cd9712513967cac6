//go:build unix

package notify

import (
	"os/exec"
	"syscall"
)

// cancelWithChildren makes a timeout kill the program's whole process group.
func cancelWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
