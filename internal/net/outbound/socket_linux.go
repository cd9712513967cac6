package outbound

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// smallSegment is a segment size in bytes that fits through every IPv6 network,
	// where the minimum MTU is 1280.
	smallSegment = 1200
	// ackTimeout is how long sent data may stay unacknowledged, and ackRoundTrips is the same limit in
	// round trips: a lost packet is resent after three round trips, and may be lost again. This detects
	// a host that is cut off long before a request times out. A host that is only slow to
	// answer still acknowledges the data (TCP_USER_TIMEOUT, RFC 5482).
	ackTimeout    = 5 * time.Second
	ackRoundTrips = 10
	// slowReaderTimeout replaces ackTimeout for uploads and proxies. The kernel applies the limit also while
	// the other end acknowledges but has no room for more data: see tcp(7).
	slowReaderTimeout = 10 * time.Minute
)

// useSmallSegments makes both ends of a connection send small packets: the remote end learns
// the size when the connection is opened.
func useSmallSegments(c syscall.RawConn) error {
	return control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment) })
}

// detectLoss makes the kernel close a connection whose other end is cut off.
func detectLoss(conn net.Conn, slowReader bool) {
	s, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	// If the option cannot be set, request timeouts detect the loss later.
	_ = control(raw, func(fd int) error {
		limit := ackTimeout
		if slowReader {
			limit = slowReaderTimeout
		}
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			limit = max(limit, ackRoundTrips*time.Duration(info.Rtt)*time.Microsecond)
		}
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}

func control(c syscall.RawConn, set func(fd int) error) error {
	var err error
	if ctl := c.Control(func(fd uintptr) { err = set(int(fd)) }); ctl != nil {
		return ctl
	}
	return err
}
