//go:build unix

package transaction

import (
	"syscall"
	"time"
)

// killAfter is how long a program may take to exit after it is told to. Tests shorten it.
var killAfter = 5 * time.Second

// watchdog ends programs that hang below a package manager: the script of a package
// first, so that the package manager can undo or finish its work by itself. The
// package manager is ended only where it hangs without running any script.
type watchdog struct {
	manager int // process id
	timeout time.Duration
	ended   []string // command lines

	current proc // the script that runs, or the package manager
	since   time.Time
	told    bool // to end
}

// look is called every now and then while the package manager runs.
func (w *watchdog) look() {
	procs := processes()
	subject := w.script(procs)
	if subject != w.current || w.since.IsZero() {
		w.current, w.since, w.told = subject, time.Now(), false
		return
	}
	over := time.Since(w.since) - w.timeout
	switch {
	case over > killAfter:
		kill(procs, subject.pid, syscall.SIGKILL)
	case over > 0 && !w.told:
		w.told = true
		w.ended = append(w.ended, commandLine(subject.pid))
		kill(procs, subject.pid, syscall.SIGTERM)
	}
}

// script returns the topmost process below the package manager that is no part of
// it, or the package manager itself.
func (w *watchdog) script(procs map[int][]proc) proc {
	below := []proc{{pid: w.manager}}
	for len(below) > 0 {
		parent := below[0]
		below = below[1:]
		for _, child := range procs[parent.pid] {
			if !ofManager(child.pid) {
				return child
			}
			below = append(below, child)
		}
	}
	return proc{pid: w.manager}
}

// kill sends a signal to a process and to all below it.
func kill(procs map[int][]proc, pid int, signal syscall.Signal) {
	for _, child := range procs[pid] {
		kill(procs, child.pid, signal)
	}
	_ = syscall.Kill(pid, signal)
}

// proc is a process. Its start, in ticks since the boot, tells it from a later one
// with the same id.
type proc struct {
	pid   int
	start string
}
