package swarm

import (
	"time"

	"redflag/api"
)

const (
	// leastInflow is the rate over the link from which a machine counts as downloading. It may be one of many on a thin link.
	leastInflow api.Rate = 8_000
	// A download measures a site from leastDownload bytes if it is long, and otherwise from largeDownload.
	leastDownload = 50_000
	largeDownload = 1_000_000
	// A download has ended after a pause in which it would have got pauseBytes, or after longestPause.
	pauseBytes   = 256_000
	longestPause = 15 * time.Second
	// mostSharing is the largest number of machines among which a download is expected to be divided.
	mostSharing = 32
	// rateLife is how long the rate of a download is preferred to that of a smaller one.
	rateLife = 10 * time.Minute
)

// inflow estimates how fast a site downloads. Each of its machines gets all that crosses the link: its own part
// directly, and the rest from its neighbours. Their pieces come in bursts, so only the mean of a whole download is true.
type inflow struct {
	neighbours    int64
	lent          int64 // see Limits.NoteLent
	last          flowReading
	current, best flow
}

// flowReading has the bytes that have come over the link and from neighbours up to a time.
type flowReading struct {
	at         time.Time
	link, site int64
}

// flow is one download: a time in which this machine has used the link with only short pauses.
type flow struct {
	from, to flowReading
	busy     time.Duration // without the pauses
	bytes    int64         // that have crossed the link for the whole site
}

func (d *flow) rate() api.Rate {
	return reading{d.to.at, d.bytes}.rateSince(reading{at: d.from.at})
}

// endedBy reports whether bytes that begin to arrive now, at a rate, belong to another download.
func (d *flow) endedBy(now time.Time, rate api.Rate) bool {
	pause := now.Sub(d.to.at)
	return pause >= longestPause || pause.Seconds()*float64(max(d.rate(), rate))/8 >= pauseBytes
}

// observe takes a reading, about every second, and returns the estimate. That is 0
// while there were only small files, by which any link would look slow.
func (f *inflow) observe(at time.Time, link, site int64) api.Rate {
	before := f.last
	f.last = flowReading{at, link, site - f.lent}
	own := reading{at, link}.rateSince(reading{before.at, before.link})
	if !before.at.IsZero() && own >= leastInflow {
		f.extend(before, own)
	}
	return f.best.rate()
}

// extend adds the time between a reading and the last one, in which this machine had a rate, to a download.
func (f *inflow) extend(before flowReading, rate api.Rate) {
	d := &f.current
	if d.endedBy(before.at, rate) {
		*d = flow{from: before}
	}
	d.to = f.last
	d.busy += d.to.at.Sub(before.at)
	own, shared := d.to.link-d.from.link, max(0, d.to.site-d.from.site)
	// What neighbours send beyond a part like this machine's, they had before.
	d.bytes = own + min(shared, f.neighbours*own)

	long := d.busy >= longDownload && d.busy >= d.to.at.Sub(d.from.at)/2 && d.bytes >= leastDownload
	measures := (long || d.bytes >= largeDownload) && shared <= mostSharing*own
	if measures && (d.from == f.best.from || d.bytes >= f.best.bytes || d.to.at.Sub(f.best.to.at) >= rateLife) {
		f.best = *d
	}
}

// setNeighbours sets the number of machines with which this one may divide a download.
func (l *Limits) setNeighbours(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inflow.neighbours = int64(n)
}

// NoteLent announces a copy of a file that a neighbour has rebuilt. Those bytes say nothing about the link.
func (l *Limits) NoteLent(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inflow.lent += size
}
