package yield

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
)

// shop simulates machines that download over one link with a deep queue.
type shop struct {
	machines     int
	rate         api.Rate
	base, jitter time.Duration
	filled       bool // other traffic keeps the queue full
}

// download returns the rate of the site and the median wait in the queue, during the second half of an hour. That is
// long enough for a controller to forget the empty link.
func (s shop) download() (api.Rate, time.Duration) {
	const steps, deepest = int(time.Hour / interval), 4 * time.Second
	rnd := rand.New(rand.NewPCG(1, 2))
	controllers := make([]Controller, s.machines)
	rateLimits := make([]api.Rate, s.machines)
	got := make([]Bytes, s.machines)
	now := time.Unix(1_800_000_000, 0)
	var queue time.Duration
	var waits []time.Duration
	var sum float64
	for step := range steps {
		now = now.Add(interval)
		var sent float64
		for i := range rateLimits {
			rateLimits[i] = rateLimits[i].Lower(2 * s.rate)
			sent += float64(rateLimits[i])
		}
		before := queue
		queue = min(max(0, queue+time.Duration((sent/float64(s.rate)-1)*float64(interval))), deepest)
		carried := min(float64(s.rate), sent+float64(s.rate)*float64(before)/float64(interval))
		if s.filled {
			queue = deepest
			carried = min(sent, float64(s.rate))
		}
		for i := range controllers {
			got[i].Down += int64(rateLimits[i].BytesPerSecond() * carried / sent * interval.Seconds())
			trip := meter.Delay{Took: s.base + before + time.Duration(rnd.Float64()*float64(s.jitter))}
			if s.filled {
				trip.Least = s.base
			}
			rateLimits[i] = controllers[i].Step(Sample{At: now, Mode: Downloads, Own: got[i], All: got[i], Delay: trip, Neighbours: s.machines - 1}).Down
		}
		if step >= steps/2 {
			sum += carried
			waits = append(waits, queue)
		}
	}
	slices.Sort(waits)
	return api.Rate(sum / float64(len(waits))), waits[len(waits)/2]
}

func TestDownloadsFillTheLinkAndNotItsQueue(t *testing.T) {
	const ms = time.Millisecond
	for name, s := range map[string]shop{
		"one machine":      {machines: 1, rate: 2_000_000, base: 40 * ms},
		"three":            {machines: 3, rate: 2_000_000, base: 40 * ms},
		"twenty":           {machines: 20, rate: 2_000_000, base: 40 * ms},
		"jitter":           {machines: 3, rate: 2_000_000, base: 40 * ms, jitter: 100 * ms},
		"a weak signal":    {machines: 3, rate: 2_000_000, base: 60 * ms, jitter: 400 * ms},
		"satellite":        {machines: 1, rate: 6_000_000, base: 700 * ms, jitter: 50 * ms},
		"thin, and twenty": {machines: 20, rate: 512_000, base: 700 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			rate, wait := s.download()
			t.Logf("%s, and a wait of %s", rate, wait)
			require.Greater(t, rate, s.rate*3/4)
			require.Less(t, wait, 250*ms)
		})
	}
}

func TestASiteHasOneFloor(t *testing.T) {
	for _, machines := range []int{1, 3, 16} {
		rate, _ := shop{machines: machines, rate: 512_000, base: 40 * time.Millisecond, filled: true}.download()
		require.InEpsilon(t, float64(siteFloor), float64(rate), 0.2, "%d machines", machines)
	}
}
