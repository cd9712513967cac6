package swarms

import (
	"sync"
	"time"

	"redflag/api"
)

const (
	// A node is saturated if it uses saturatedShare of its upload cap for saturationPeriod. It keeps counting
	// as saturated for saturationHold, because its load drops once sites help.
	saturatedShare   = 0.85
	saturationPeriod = 2 * time.Second
	saturationHold   = time.Minute
)

// saturation tells whether a node's upload cap limits its agents. It is safe for concurrent use.
type saturation struct {
	mu    sync.Mutex
	since time.Time
	sent  int64 // total bytes sent at the start of the period
	until time.Time
}

// observe takes the bytes that the node has sent so far, and reports whether it is saturated.
func (s *saturation) observe(sent int64, limit api.Rate, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := now.Sub(s.since); d >= saturationPeriod {
		if limit != api.Unlimited && float64(sent-s.sent) >= saturatedShare*limit.BytesPerSecond()*d.Seconds() {
			s.until = now.Add(saturationHold)
		}
		s.since, s.sent = now, sent
	}
	return now.Before(s.until)
}

// exchanges reports whether an agent should exchange pieces with other sites although it has neighbours.
// It should do so only while this node cannot fill the sites' links, and only over an uplink that the
// operators have offered and that is not metered.
func (t *Tracker) exchanges(s api.Settings, metered bool, now time.Time) bool {
	return s.Bool(api.SettingSiteShareUplink) && !metered && t.saturation.observe(t.rateLimits.Upload.Passed(), t.rateLimits.Upload.Rate(), now)
}
