//go:build !linux

package outbound

import (
	"net"
	"syscall"
)

// useSmallSegments does nothing on this system, whose kernel discovers the largest packet size by
// itself.
func useSmallSegments(syscall.RawConn) error { return nil }

// detectLoss does nothing on this system: the time limits of requests detect a host that is
// cut off.
func detectLoss(net.Conn, bool) {}
