//go:build !linux

package socket

import (
	"net"
	"time"
)

// raiseUserTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func raiseUserTimeout(net.Conn, time.Duration) {}
