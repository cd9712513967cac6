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
	// minPoll is the shortest time between two queries of the socket's unsent bytes.
	minPoll = time.Millisecond
	// After WaitSent has waited for longWait, the time between its queries grows only slowly.
	longWait = 20 * time.Millisecond
)

// tellsUnsent is true because Linux can report the number of unsent bytes of a socket.
const tellsUnsent = true

// WaitSent blocks until the kernel has sent all but lowUnsent of the bytes written to c, or until the channel closed
// is closed.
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
	first := unsent()
	start := time.Now()
	for left := first; left > lowUnsent; left = unsent() {
		// Estimate from the rate so far when the rest will be sent, but wait no longer than has been waited already.
		// Long waits grow slowly, because they end suddenly when acknowledgements arrive.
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
