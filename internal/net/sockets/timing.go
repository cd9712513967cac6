package sockets

import (
	"math"
	"time"
)

// Timing is what the kernel has measured about the round trips of a TCP connection.
type Timing struct {
	// Smoothed is the moving average of RFC 6298, and Least the shortest round trip of the last minutes.
	Smoothed, Least time.Duration
	// Acknowledged counts the packets that the other end has confirmed.
	Acknowledged uint32
}

// smoothing is the weight that Timing.Smoothed keeps with each new round trip.
const smoothing = 7. / 8

// Since returns the mean of the round trips that were measured after an earlier Timing, and false if there was
// none. A machine that downloads sends so little that Smoothed itself lags by many seconds.
func (t Timing) Since(earlier Timing) (time.Duration, bool) {
	packets := t.Acknowledged - earlier.Acknowledged
	if packets == 0 {
		return 0, false
	}
	kept := math.Pow(smoothing, float64(packets))
	mean := (float64(t.Smoothed) - kept*float64(earlier.Smoothed)) / (1 - kept)
	return max(time.Duration(mean), t.Least), true
}
