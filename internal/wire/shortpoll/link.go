package shortpoll

import (
	"strings"

	"redflag/api"
	"redflag/internal/net/meter"
)

// The meter of a machine changes with every poll, so it is no part of what a short poll repeats. Downloads of
// downloadStep bytes get a whole poll. A short poll has the counts for polls after each pollStep bytes of them.
const (
	downloadStep = 32 << 10
	pollStep     = 4 << 10
	// leastShare is the share of an allowance, in bytes, below which its changes are no news.
	leastShare = 64 << 10
)

// withoutMeter returns a copy of l that has no reading, or nil if l is nil.
func withoutMeter(l *api.Link) *api.Link { return Gauges{}.InLink(l) }

// InLink returns a copy of l whose meter has no epoch and only the counts for polls, or nil if l is nil.
func (g Gauges) InLink(l *api.Link) *api.Link {
	if l == nil {
		return nil
	}
	out := *l
	out.Meter = api.LinkMeter{}
	if g.pollsDown != nil && g.pollsUp != nil {
		out.Meter.Bytes[meter.Polls] = [2]int64{*g.pollsDown, *g.pollsUp}
	}
	return &out
}

// hasDownloaded reports whether a link has more to tell than polls.
func (s *Sender) hasDownloaded(l *api.Link) bool {
	return l != nil && (l.Meter.Files != s.meter.Files || l.Meter.Rate != s.meter.Rate ||
		meter.Counts(l.Meter.Bytes).Downloads()-meter.Counts(s.meter.Bytes).Downloads() >= downloadStep)
}

// gauges returns the gauges for the next short poll.
func (s *Sender) gauges(req *api.PollRequest) Gauges {
	g := gaugesOf(req.Readiness)
	if l := req.Link; l != nil && meter.Counts(l.Meter.Bytes).Of(meter.Polls)-meter.Counts(s.meter.Bytes).Of(meter.Polls) >= pollStep {
		polls := l.Meter.Bytes[meter.Polls]
		g.pollsDown, g.pollsUp, s.meter.Bytes[meter.Polls] = &polls[meter.Down], &polls[meter.Up], polls
	}
	return g
}

// CoarseDataCap is an allowance without the changes that are not worth a whole answer.
type CoarseDataCap struct {
	site, granted      string
	limit, until       int64
	share              int
	low, nodeInside    bool
	undecided, standby bool
}

// Coarse returns what matters of an allowance. A share counts as changed when it differs by up to a quarter.
func Coarse(a *api.Allowance) CoarseDataCap {
	steps := 0
	for rest := a.Share; rest > leastShare; rest -= rest / 4 {
		steps++
	}
	return CoarseDataCap{a.Site, strings.Join(a.Granted, " "), a.Limit, a.Until.Unix(), steps, a.Low, a.NodeInside, a.Undecided, a.Standby}
}
