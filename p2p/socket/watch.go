package socket

import (
	"net"
	"time"

	"redflag/internal/net/sockets"
)

// TCP keep-alive probes begin after firstProbe of silence, and repeat every nextProbe. Several are sent, because a
// lossy link drops some.
const (
	firstProbe, nextProbe = 8 * time.Second, 3 * time.Second
	probes                = 4
)

// WatchLink turns on frequent TCP keep-alive probes. Without them, a machine that only receives would not notice for
// minutes that its link is down, or that its router has a new address.
func WatchLink(c net.Conn) {
	sockets.KeepAlive(c, net.KeepAliveConfig{Enable: true, Idle: firstProbe, Interval: nextProbe, Count: probes})
	raiseUserTimeout(c, firstProbe+probes*nextProbe)
}
