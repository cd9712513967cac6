package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lowUnsent is how many bytes the kernel may still hold when WaitSent returns.
	lowUnsent = 4 << 10
	// minPoll is the least time between two looks at the socket.
	minPoll = time.Millisecond
	// From longWait on, that time grows only slowly.
	longWait = 20 * time.Millisecond
)

// tellsUnsent says that the kernel tells how many bytes it holds.
const tellsUnsent = true

// WaitSent waits until the link has taken most of what was written, or closed is
// closed.
func WaitSent(c net.Conn, closed <-chan struct{}) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	unsent := func() (n int) {
		_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD) })
		return n
	}
	first, start := unsent(), time.Now()
	for left := first; left > lowUnsent; left = unsent() {
		// Look again when the rest should be sent, at the rate so far, and at the latest
		// after twice the time. A long wait is one for acknowledgements, which come all at once.
		waited := time.Since(start)
		wait := min(waited, longWait+waited/16)
		if done := float64(first - left); done > 0 {
			wait = min(wait, time.Duration(float64(waited)*float64(left-lowUnsent)/done))
		}
		select {
		case <-closed:
			return
		case <-time.After(max(minPoll, wait)):
		}
	}
}
