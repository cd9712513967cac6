package sockets

import (
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TimingOf returns the timing of a connection, and false if the kernel does not tell it.
func TimingOf(c net.Conn) (t Timing, ok bool) {
	socket, isSocket := c.(syscall.Conn)
	if !isSocket {
		return t, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return t, false
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || info.Min_rtt == math.MaxUint32 { // nothing is measured yet
			return
		}
		t = Timing{
			Smoothed:     time.Duration(info.Rtt) * time.Microsecond,
			Least:        time.Duration(info.Min_rtt) * time.Microsecond,
			Acknowledged: info.Delivered,
		}
	})
	return t, t.Least > 0
}
