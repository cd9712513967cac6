package yield

import (
	"cmp"
	"math"
	"time"

	"redflag/api"
)

const (
	// While a queue drains, the transfer takes between minDrain and maxDrain of what the link gave it, and
	// afterwards restShare.
	minDrain, maxDrain, restShare = 0.5, 0.8, 0.88
	// latelyDecay is how much of a rate is remembered after one reaction time.
	latelyDecay = 0.9
	// If a queue does not drain, other traffic fills it, and the transfer keeps contendedShare. It keeps starvedKeep if
	// other traffic of the machine takes the link without a queue.
	contendedShare, starvedKeep = 0.6, 0.25
	// After a queue the limit grows by firstGrowth in one reaction time, and then ever faster, up to maxGrowth.
	firstGrowth, maxGrowth = 0.015, 0.25
	acceleration           = 1.5
	// While the machine has other traffic, growth starts only after growthDelay.
	growthDelay = 20 * time.Second
	// burst is how many bytes arrive at once under any limit. On a thin link they alone look like a queue.
	burst = 16 << 10

	// Other traffic counts from busyShare of the peak rate. The link counts as full from
	// fullShare of the peak rate.
	busyShare = 0.1
	fullShare = 0.8
	// starvedShare is the share of its limit below which the transfer gets too little.
	starvedShare = 0.8
	// peakDecay is how much of the peak rate remains after a second without it.
	peakDecay = 0.999
	// The limit is never lower than floorShare of the peak rate.
	floorShare = 0.05
)

// direction is the state of one direction of the link. Rates are in bytes per second.
//
// The limit follows a cycle. When a queue shows, the rate of that moment is the transfer's share of the link. The
// transfer takes less until the queue has drained, resumes just below its share, and speeds up until the next
// queue. So the queue is empty most of the time, which also keeps the round trip of the empty link known.
type direction struct {
	rateLimit   float64 // 0 for none
	mine, total average
	peak        float64 // highest recent total
	// lately is the highest rate of the transfer in the last moments. Nothing can be read behind a lost packet, nor
	// between two files, but the link is no narrower for that.
	lately float64
	// before is the rate before the last queue. Until it is near that, the limit returns quickly.
	before float64

	share float64       // 0 unless a queue drains
	seen  condition     // when share was last judged
	since time.Duration // the time since then, or since the queue has drained
}

func (d *direction) limit() api.Rate { return api.Rate(d.rateLimit * 8) }

func (d *direction) floor(link condition) float64 {
	return max(floorShare*d.peak, siteFloor.BytesPerSecond()/link.machines, machineFloor.BytesPerSecond())
}

func (d *direction) step(own, all int64, took time.Duration, link condition) {
	mine := d.mine.add(max(0, own), took, link.reaction())
	total := d.total.add(max(0, own, all), took, link.reaction())
	d.peak = max(total, d.peak*math.Pow(peakDecay, took.Seconds()))
	d.lately = max(mine, d.lately*math.Pow(latelyDecay, took.Seconds()/link.reaction().Seconds()))
	d.since += took

	floor := d.floor(link)
	crowded := total-mine >= busyShare*d.peak
	full := crowded && total >= fullShare*d.peak
	short := d.rateLimit == 0 || mine < starvedShare*d.rateLimit
	long := func(wait time.Duration) bool {
		return wait >= link.target && wait.Seconds()*d.peak*link.machines >= burst
	}
	switch {
	case long(link.queued) && (d.rateLimit > 0 || mine > floor):
		d.drain(mine, link)
	case d.share > 0:
		d.rateLimit = restShare * d.share
		d.share = 0
		d.since = 0
	case full && short && mine > floor:
		d.rateLimit = starvedKeep * mine
		d.before = 0
		d.since = 0
	case long(link.latest): // the next round trips will tell
	case !crowded || d.since >= growthDelay:
		d.raise(took, link)
	}
	if d.rateLimit > 0 {
		d.rateLimit = max(d.rateLimit, floor)
	}
}

// drain sets a limit under which the queue empties.
func (d *direction) drain(mine float64, link condition) {
	judged := d.since >= 2*(link.reaction()+link.queued) && link.roundTrips >= d.seen.roundTrips+recent
	switch {
	case d.share == 0:
		d.before = min(d.lately, cmp.Or(d.rateLimit, d.lately))
		d.setShare((d.before+min(mine, d.before))/2, link)
	case judged && link.queued < d.seen.queued*3/4:
		d.setShare(d.share, link)
	case judged:
		d.setShare(contendedShare*d.share, link)
	}
	emptying := 1 - link.queued.Seconds()/(2*link.reaction().Seconds())
	d.rateLimit = d.share * min(max(emptying, minDrain), maxDrain)
}

func (d *direction) setShare(share float64, link condition) {
	d.share = max(share, d.floor(link))
	d.seen = link
	d.since = 0
}

// raise increases the limit, the faster the longer there has been no queue.
func (d *direction) raise(took time.Duration, link condition) {
	reaction := link.reaction().Seconds()
	growth := min(firstGrowth*math.Pow(acceleration, d.since.Seconds()/reaction), maxGrowth)
	if d.rateLimit < maxDrain*d.before {
		growth = maxGrowth
	}
	d.rateLimit *= math.Pow(1+growth, took.Seconds()/reaction)
	if d.rateLimit > 2*d.peak { // such a limit has no effect
		d.rateLimit = 0
	}
}

// average is a rate in which the past fades. The zero value is ready.
type average struct{ bytes, seconds float64 }

// add takes the bytes of a period, and returns the rate over about the time memory.
func (a *average) add(bytes int64, took, memory time.Duration) float64 {
	kept := math.Exp(-took.Seconds() / memory.Seconds())
	a.bytes = a.bytes*kept + float64(bytes)
	a.seconds = a.seconds*kept + took.Seconds()
	return a.bytes / a.seconds
}
