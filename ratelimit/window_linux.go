package ratelimit

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"redflag/api"
)

const (
	// windowTime is how much data of a capped connection the kernel may accept
	// ahead of the reader, besides the data of one round trip. The kernel frees
	// its buffer as a whole: with a size of its own choice, data under a narrow
	// cap arrives in bursts, seconds apart.
	windowTime = 60 * time.Millisecond
	minWindow  = 8 << 10
	// maxWindow is the largest buffer that every kernel grants. Under a higher
	// cap the kernel chooses the size itself.
	maxWindow = 208 << 10
	// The kernel doubles each size, for its own bookkeeping: see socket(7).
	bookkeeping = 2
)

// window sizes the kernel's receive buffer for a cap. A failure is harmless: the cap then holds on average
// over a longer time. The zero value leaves the size to the kernel.
type window struct {
	limit        api.Rate
	size, wanted int   // bytes; 0 while the kernel chooses
	read         int64 // bytes of the connection when size was set
}

// follow adapts the buffer to the present cap. read is the number of bytes that were read from c.
func (w *window) follow(c net.Conn, limit api.Rate, read int64) {
	if limit == w.limit && w.size == w.wanted {
		return
	}
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		if limit != w.limit {
			w.aim(int(fd), limit, read)
		}
		if w.size != w.wanted {
			w.resize(int(fd), read)
		}
	})
}

// aim chooses the size for a new cap.
func (w *window) aim(fd int, limit api.Rate, read int64) {
	wanted := windowFor(limit, roundTrip(fd))
	if limit == api.Unlimited || wanted >= maxWindow {
		if w.size > 0 {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, maxWindow)
			_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, bookkeeping*maxWindow)
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0)
		}
		*w = window{limit: limit}
		return
	}
	if w.size == 0 && read > minWindow { // a transfer is under way
		present, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		w.size = present / bookkeeping
	}
	if w.size == w.wanted || w.wanted == 0 {
		w.read = read
	}
	w.limit, w.wanted = limit, wanted
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, bookkeeping*wanted)
}

// resize moves towards the wanted size. The buffer shrinks only as fast as it is read: the kernel would drop what is on
// its way, and that would cross the link again.
func (w *window) resize(fd int, read int64) {
	w.size = max(w.wanted, w.size-int(read-w.read)/bookkeeping)
	w.read = read
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, w.size)
}

func windowFor(limit api.Rate, roundTrip time.Duration) int {
	return max(minWindow, int(limit.BytesPerSecond()*(windowTime+2*roundTrip).Seconds()))
}

func roundTrip(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Rtt) * time.Microsecond
}
