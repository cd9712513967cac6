package rebuild

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
)

// niceness gives a rebuild a third of the processor time of a busy process. With less, the neighbours of a busy machine
// would stop waiting for its result.
const niceness = 5

// background runs f at low priority on a thread of its own, which ends with f. Programs that f starts inherit
// the priority.
func background(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() == os.Getpid() { // the main thread never ends; while this goroutine has it, no other can
			defer runtime.UnlockOSThread()
			done <- <-background(f)
			return
		}
		lowerPriority(niceness)
		done <- f()
	}()
	return done
}

// lowerPriority raises the niceness of the calling thread to nice. It keeps a higher niceness, which root could undo.
func lowerPriority(nice int) {
	// The system call returns 20 less the niceness.
	if priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, syscall.Gettid()); err == nil && 20-priority < nice {
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, syscall.Gettid(), nice)
	}
}

// start starts a program that is the first to be killed for lack of memory, and ends with the calling thread.
func start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	_ = os.WriteFile("/proc/"+strconv.Itoa(cmd.Process.Pid)+"/oom_score_adj", []byte("1000"), 0)
	return nil
}
