package swarm

import (
	"time"

	"redflag/api"
)

// The speed of the link is taken from the downloads that happen anyway. A short download shows only that the link
// is at least that fast; a long one shows how fast it is.

const (
	// busyRate is the rate from which the link counts as in use.
	busyRate api.Rate = 64_000
	// longDownload is how long the link must be in use before the estimate may fall.
	longDownload = 5 * time.Second
)

// speed estimates how fast this machine downloads.
type speed struct {
	estimate    api.Rate // 0 until there was a download
	last, begun reading  // the latest reading, and the one before the link came into use
}

// reading is the number of bytes that were downloaded up to a time.
type reading struct {
	at    time.Time
	bytes int64
}

func (s reading) rateSince(earlier reading) api.Rate {
	return api.Rate(float64(s.bytes-earlier.bytes) * 8 / max(s.at.Sub(earlier.at), time.Second).Seconds())
}

// observe takes a reading, about every second.
func (s *speed) observe(now reading) {
	switch {
	case s.last.at.IsZero() || now.rateSince(s.last) < busyRate:
		s.estimate, s.begun = max(s.estimate, s.last.rateSince(s.begun)), now
	case now.at.Sub(s.begun.at) >= longDownload:
		s.estimate = now.rateSince(s.begun)
		s.begun = now
	}
	s.last = now
}

// rate returns the estimate, including a download that has just begun.
func (s *speed) rate() api.Rate { return max(s.estimate, s.last.rateSince(s.begun)) }

// Speed returns how fast this machine can download now, as far as its downloads have shown and its caps allow.
// It is 0 before the first download.
func (l *Limits) Speed() api.Rate {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, all, measured := l.now(), l.settings.Settings(), l.speed.rate()
	if measured == 0 {
		return 0
	}
	scheduled, _ := all.Schedule(api.SettingAgentSchedule).At(now)
	site, _ := all.SiteCaps(now)
	return measured.Lower(l.ownDownload).Lower(l.settings.DownloadLimit).Lower(scheduled).Lower(site)
}
