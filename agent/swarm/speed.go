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
	// largeDownload is the number of bytes from which a short download is good enough for a forecast.
	largeDownload = 1_000_000
)

// speed estimates how fast this machine downloads.
type speed struct {
	estimate    api.Rate // 0 until there was a download
	last, begun reading  // the latest reading, and the one before the link came into use
	timed       bool     // there was a long or a large download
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
		s.estimate, s.begun, s.timed = now.rateSince(s.begun), now, true
	}
	s.timed = s.timed || now.bytes-s.begun.bytes >= largeDownload
	s.last = now
}

// rate returns the estimate, including a download that has just begun.
func (s *speed) rate() api.Rate { return max(s.estimate, s.last.rateSince(s.begun)) }

// mostSharing is the largest number of machines among which inflow expects a download to be divided.
const mostSharing = 32

// inflow estimates how fast a site downloads. Each of its machines gets all that crosses the link: its own
// part directly, and the rest from its neighbours.
type inflow struct {
	speed
	link, site, sum int64 // bytes at the last reading
}

// observe takes the bytes that have come over the link and from neighbours, and returns the estimate. That is 0
// while there were only small files, by which any link would look slow.
func (f *inflow) observe(now time.Time, link, site int64) api.Rate {
	if own, shared := link-f.link, site-f.site; shared <= mostSharing*own { // or else the neighbours had it before
		f.sum += own + shared
	}
	f.link, f.site = link, site
	f.speed.observe(reading{now, f.sum})
	if !f.timed {
		return 0
	}
	return f.rate()
}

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
