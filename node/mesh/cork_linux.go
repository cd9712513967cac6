package mesh

import "golang.org/x/sys/unix"

// cork makes the kernel send what is written next in the packet that closes the connection.
func (c *liveConn) cork() {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) })
	}
}
