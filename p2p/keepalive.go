package p2p

import (
	"encoding/binary"
	"time"
)

// The BitTorrent library writes a keep-alive message every second, see workaround.Configure. Each costs 130 bytes
// with its acknowledgement, so most are dropped here. The few that are sent during a download let the kernel measure
// the round-trip time.

const (
	// A keep-alive is sent once keepAliveBytes have arrived since the last message, or after longestSilence.
	keepAliveBytes = 16 << 10
	longestSilence = readTimeout / 5
)

// lastWrite describes the last message of the BitTorrent library that a connection has sent.
type lastWrite struct {
	at       time.Time
	received int64 // total bytes received on the connection at that time
}

// isNeedlessKeepAlive reports whether p is a keep-alive message that can be dropped to save traffic to a peer
// outside the site. The caller must hold writeMu.
func (c *conn) isNeedlessKeepAlive(p []byte) bool {
	if c.peer.Near || len(p) != prefixSize || binary.BigEndian.Uint32(p) != 0 {
		return false
	}
	received, _ := c.wire.Bytes()
	return received-c.wrote.received < keepAliveBytes && time.Since(c.wrote.at) < longestSilence
}
