package p2p

import (
	"encoding/binary"
	"time"
)

// The library writes a keep-alive every second, see workaround.Configure. With its acknowledgement each is 130 bytes
// on the link, so most are left out. Those that remain during a download let the kernel measure the link's delay.

const (
	// A keep-alive is sent once keepAliveBytes have arrived since the last message, or after longestSilence.
	keepAliveBytes = 16 << 10
	longestSilence = readTimeout / 5
)

// lastWrite describes the last message of the library that a connection has sent.
type lastWrite struct {
	at       time.Time
	received int64 // bytes until then
}

// needless reports whether p is a keep-alive that need not cross the link. It needs writeMu.
func (c *conn) needless(p []byte) bool {
	if c.peer.Near || len(p) != prefixSize || binary.BigEndian.Uint32(p) != 0 {
		return false
	}
	received, _ := c.wire.Bytes()
	return received-c.wrote.received < keepAliveBytes && time.Since(c.wrote.at) < longestSilence
}
