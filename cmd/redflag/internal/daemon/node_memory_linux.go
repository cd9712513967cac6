package daemon

import "golang.org/x/sys/unix"

// avoidHugePages turns transparent huge pages off for this process. To make them, the kernel fills in memory that
// the runtime has returned, and the runtime does not return that again.
func avoidHugePages() {
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a refusal only costs memory
}
