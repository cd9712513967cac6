package socket

import (
	"net"
	"time"

	"redflag/internal/sockets"
)

// A connection that has been silent for firstProbe gets up to probes of them, because a lossy link drops some.
const (
	firstProbe, nextProbe = 8 * time.Second, 3 * time.Second
	probes                = 4
)

// WatchLink has the kernel check a silent connection. A machine that only receives would not notice for minutes that
// its link is lost, or that its router has a new address.
func WatchLink(c net.Conn) {
	sockets.KeepAlive(c, net.KeepAliveConfig{Enable: true, Idle: firstProbe, Interval: nextProbe, Count: probes})
	allowSilence(c, firstProbe+probes*nextProbe)
}
