package rebuild

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
)

// Niceness of programs, and of the threads of this process. These stay above the lowest priority, because the
// garbage collector stops all threads until the slowest has had its turn.
const (
	programNice = 19
	threadNice  = 10
)

// background runs f at low priority on a thread of its own, which ends with f.
func background(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() == os.Getpid() { // the main thread never ends; while this goroutine has it, no other can
			defer runtime.UnlockOSThread()
			done <- <-background(f)
			return
		}
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, syscall.Gettid(), threadNice) // refused if it is lower already
		done <- f()
	}()
	return done
}

// start starts a program that yields processors and memory to all others, and ends with the calling thread.
func start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	// The program has no input yet, and so no threads that would keep their priority.
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, cmd.Process.Pid, programNice)
	_ = os.WriteFile("/proc/"+strconv.Itoa(cmd.Process.Pid)+"/oom_score_adj", []byte("1000"), 0)
	return nil
}
