package swarm

import (
	"time"

	"redflag/api"
)

// The speed of the link is taken from the downloads that happen anyway. A short download shows only that the link
// is at least that fast; a long one shows how fast it is. But after a lost packet, or while the disk is busy, bytes wait
// in the socket and are then read at once. So a long download ignores its first second, and a small one does not overrule it.

const (
	// busyRate is the rate from which the link counts as in use.
	busyRate api.Rate = 64_000
	// longDownload is how long the link must be in use before the estimate may fall.
	longDownload = 5 * time.Second
)

// speed estimates how fast this machine downloads.
type speed struct {
	estimate    api.Rate // 0 until there was a download
	proven      bool     // there was a long download
	last, begun reading  // the latest reading, and the one before the link came into use
	flowing     reading  // the one after begun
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
		s.estimate = s.rate()
		s.begun = now
	case s.last == s.begun:
		s.flowing = now
	case now.at.Sub(s.begun.at) >= longDownload:
		s.estimate = min(now.rateSince(s.begun), now.rateSince(s.flowing))
		s.proven = true
		s.begun = now
	}
	s.last = now
}

// rate returns the estimate, including a download that has just begun.
func (s *speed) rate() api.Rate {
	if s.proven && s.last.bytes-s.begun.bytes < largeStretch {
		return s.estimate
	}
	return max(s.estimate, s.last.rateSince(s.begun))
}

// Speed returns how fast this machine can download now, as far as its downloads have shown and its caps allow.
// It is 0 before the first download.
func (l *Limits) Speed() api.Rate {
	l.mu.Lock()
	defer l.mu.Unlock()
	measured := l.speed.rate()
	if measured == 0 {
		return 0
	}
	return measured.Lower(l.lowestCap())
}

// KnowsSpeed reports whether a long download has measured the link, or a cap bounds the speed of downloads.
func (l *Limits) KnowsSpeed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.speed.proven || l.lowestCap() > 0
}

// lowestCap returns the lowest cap on this machine's downloads now, or 0 without one. The caller holds mu.
func (l *Limits) lowestCap() api.Rate {
	now, all := l.now(), l.settings.Settings()
	scheduled, _ := all.Schedule(api.SettingAgentSchedule).At(now)
	site, _ := all.SiteCaps(now)
	return l.ownDownload.Lower(l.settings.DownloadLimit).Lower(scheduled).Lower(site)
}
