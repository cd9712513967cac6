package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// raiseUserTimeout raises the socket's TCP_USER_TIMEOUT to d if it is set and shorter. Otherwise that timeout would
// end the connection before all keep-alive probes are sent.
func raiseUserTimeout(c net.Conn, d time.Duration) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		ms, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		if err == nil && ms > 0 {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, max(ms, int(d.Milliseconds())))
		}
	})
}
