//go:build unix

package transaction

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"redflag/agent/host/process"
)

// start starts the helper in a session of its own and, with unit on a machine that
// runs systemd, in a unit of its own: systemd ends whatever is left in the agent's
// unit when the agent stops. A scope keeps the permissions that the agent's service
// has, so the machine's owner decides in one place what RedFlag may change.
func start(dir string, unit bool) error {
	lock, err := os.OpenFile(filepath.Join(dir, fileLock), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("lock transaction: %w", err)
	}
	defer lock.Close() // the helper inherits the lock, and lets go of it when it ends
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("lock transaction: %w", err)
	}
	output, err := os.OpenFile(filepath.Join(dir, fileOutput), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open output of transaction: %w", err)
	}
	defer output.Close()
	self, err := executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	argv := append(append([]string{self}, HelperArgs...), dir)
	if _, err := os.Stat("/run/systemd/system"); err == nil && unit {
		// At a shutdown systemd lets the package manager finish, as it does the agent.
		argv = append([]string{"systemd-run", "--scope", "--collect", "--quiet", "--property=KillSignal=SIGCONT", "--property=TimeoutStopSec=12min", "--"}, argv...)
	}
	cmd := exec.Command(argv[0], argv[1:]...) //nolint:noctx // it outlives this process
	cmd.Env = process.Env()
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = output, output, []*os.File{lock}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		if unit {
			return nil // Run tries again without systemd-run
		}
		return fmt.Errorf("start package manager: %w", err)
	}
	go func() { _ = cmd.Wait() }() // the result is on disk; this only frees the process id
	return nil
}

// running reports whether a helper works in dir.
func running(dir string) bool {
	f, err := os.Open(filepath.Join(dir, fileLock))
	if err != nil {
		return false
	}
	defer f.Close()
	if unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
		return true
	}
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // a child process that has f too would keep start from locking
	return false
}
