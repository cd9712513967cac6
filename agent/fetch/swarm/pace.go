package swarm

import (
	"time"

	"redflag/internal/net/sockets"
)

// Polls, announces and searches for neighbours share the link with the downloads that they are about. At fixed
// intervals they would take a quarter of a thin link, so they keep pace with the bytes instead.

const (
	// paceBytes is how much a machine downloads between two such requests of one kind. Each costs about 2 kB.
	paceBytes = 256 << 10
	// longestPace is half the time for which a tracker remembers a silent machine.
	longestPace = 45 * time.Second
	// Below idleFlow, in bytes per second, no download is under way.
	idleFlow = 500
)

// Pace notes that a routine request is sent now. tooSoon reports whether the next one should still leave the link
// to a download.
func (l *Limits) Pace() (tooSoon func() bool) {
	sent, before := l.now(), l.download.Passed()
	start := sockets.Patience(0, l.meter.RoundTrip()) // a download takes that long to begin
	return func() bool {
		waited, got := l.now().Sub(sent), l.download.Passed()-before
		underWay := waited < start || float64(got) > idleFlow*waited.Seconds()
		return underWay && got < paceBytes && waited < longestPace
	}
}
