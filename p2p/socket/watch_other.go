//go:build !linux

package socket

import (
	"net"
	"time"
)

// allowSilence does nothing: here only the keep-alives limit a silence.
func allowSilence(net.Conn, time.Duration) {}
