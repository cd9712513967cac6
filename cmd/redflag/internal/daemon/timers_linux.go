package daemon

import (
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may end a sleep of the node. The default is 50 µs.
const timerSlack = 250 * time.Microsecond

// relaxTimers raises the timer slack of all threads, unless it is higher already. After each pause of the process, Go's
// monitor thread sleeps for 20 µs fifty times in a row. A node that answers polls pauses all the time, and with the
// default slack those wake-ups take a twentieth of its processor time.
//
// The change stops the process until every thread has left the kernel, so it must come before the node writes to its disk.
var relaxTimers = sync.OnceFunc(func() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err == nil && time.Duration(slack) < timerSlack {
		// The call fails in a program with cgo, which then keeps the default.
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
})
