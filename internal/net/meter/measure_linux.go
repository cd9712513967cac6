package meter

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// measure returns the kernel's counts, which include handshakes, keep-alives and what it has sent twice.
func measure(c syscall.Conn) (u usage, ok bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return u, false
	}
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			u.bytes = [2]int64{int64(info.Bytes_received), int64(info.Bytes_sent)}
			u.packets = [2]int64{int64(info.Segs_in), int64(info.Segs_out)}
		}
	})
	return u, u.packets[Down] > 0
}
