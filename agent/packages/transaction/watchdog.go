//go:build unix

package transaction

import (
	"syscall"
	"time"
)

// Tests change these.
var (
	// busyShare says how much processor time counts as progress: 1/busyShare of the timeout. A script that
	// waits in a loop stays below that, and a compiler on a loaded machine is above it.
	busyShare = 20
	// longestScript limits a program that keeps making progress, in timeouts: an endless loop looks the same.
	longestScript = 12
	// killAfter is how long a program may take to exit after it is told to.
	killAfter = 5 * time.Second
)

// watchdog ends programs that hang below a package manager: the script of a package
// first, so that the package manager can undo or finish its work by itself. The
// package manager is ended only where it hangs without running any script. A program hangs if it
// neither prints anything nor computes for a whole timeout.
type watchdog struct {
	manager int // process id
	timeout time.Duration
	ended   []string // command lines

	// now advances with each look, so a pause of the whole machine does not count as a hang.
	now time.Duration

	current procID // the script that runs, or the package manager
	began   time.Duration
	told    time.Duration // when it was told to end; 0 if it was not

	// The last progress, and the counters at that time.
	moved   time.Duration
	cpu     time.Duration
	printed int64
}

// interval is the time between two looks.
func (w *watchdog) interval() time.Duration {
	return max(10*time.Millisecond, min(w.timeout/10, time.Second))
}

// look is called once in each interval while the package manager runs. printed is the size of its output.
func (w *watchdog) look(printed int64) {
	w.now += w.interval()
	now, procs := w.now, processes()
	subject := w.script(procs)
	cpu := subject.cpu + cpuBelow(procs, subject.pid)
	if subject.procID != w.current {
		w.current, w.began, w.told = subject.procID, now, 0
		w.moved, w.cpu, w.printed = now, cpu, printed
		return
	}
	if printed != w.printed || cpu-w.cpu > w.timeout/time.Duration(busyShare) {
		w.moved, w.cpu, w.printed = now, cpu, printed
	}
	endless := now-w.began > time.Duration(longestScript)*w.timeout
	switch {
	case w.told != 0:
		if now-w.told > killAfter {
			kill(procs, subject.pid, syscall.SIGKILL)
		}
	case endless || now-w.moved > w.timeout:
		w.told = now
		w.ended = append(w.ended, commandLine(subject.pid))
		kill(procs, subject.pid, syscall.SIGTERM)
	}
}

// script returns the youngest process that the package manager has started and that is no part of it,
// or the package manager itself.
func (w *watchdog) script(procs map[int][]proc) proc {
	found := describe(w.manager)
	for below := []int{w.manager}; len(below) > 0; below = below[1:] {
		for _, child := range procs[below[0]] {
			switch {
			case ofManager(child.pid):
				below = append(below, child.pid)
			case child.start >= found.start && !isStatusLogger(child.pid, below[0]):
				found = child
			}
		}
	}
	return found
}

// cpuBelow returns the processor time of all processes below one.
func cpuBelow(procs map[int][]proc, pid int) (sum time.Duration) {
	for _, child := range procs[pid] {
		sum += child.cpu + cpuBelow(procs, child.pid)
	}
	return sum
}

// kill sends a signal to a process and to all below it.
func kill(procs map[int][]proc, pid int, signal syscall.Signal) {
	for _, child := range procs[pid] {
		kill(procs, child.pid, signal)
	}
	_ = syscall.Kill(pid, signal)
}

// procID identifies a process. Its start, in ticks since the boot, tells it from a later one
// with the same id.
type procID struct {
	pid   int
	start uint64
}

// proc is a process.
type proc struct {
	procID
	parent int           // 0 if the process has ended
	cpu    time.Duration // includes the children that have ended
}
