package ratelimit

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/bench/row"
	"redflag/internal/testing/netlab"
	_ "redflag/internal/testing/testwait" // these tests have real timers
	"redflag/internal/testing/tier"
)

// wire is two hosts with one connection, and the counters of the first host's
// interface.
type wire struct {
	host *netlab.Host
	here *Conn
	far  net.Conn
}

func newWire(t *testing.T) *wire {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "ip", "tc")
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	if tier.Long() {
		raisePriority(t)
	}
	hub, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	// A shaped link splits large packets before it counts them, as a network card
	// does.
	link := netlab.Link{Up: 200_000_000, Down: 200_000_000}
	w := &wire{}
	w.host, err = hub.Host(link)
	require.NoError(t, err)
	other, err := hub.Host(link)
	require.NoError(t, err)
	var l net.Listener
	require.NoError(t, other.Do(func() (err error) {
		l, err = net.Listen("tcp", other.IP+":7000")
		return err
	}))
	defer l.Close()
	require.NoError(t, w.host.Do(func() error {
		c, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", l.Addr().String())
		w.here = NewConn(c)
		return err
	}))
	w.far, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() {
		w.here.Close()
		w.far.Close()
	})
	return w
}

// raisePriority gives this process priority over the tests of other packages. A sender that waits for
// the CPU stays below its cap, which says nothing about the bucket.
func raisePriority(t *testing.T) {
	t.Helper()
	threads, err := os.ReadDir("/proc/self/task")
	require.NoError(t, err)
	for _, thread := range threads { // threads created later inherit the priority
		id, err := strconv.Atoi(thread.Name())
		require.NoError(t, err)
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, -20); err != nil {
			t.Log("the priority stays as it is:", err)
		}
	}
}

const (
	// settling is the time in which buffers fill at the start. span is the time
	// over which the cap must hold, and sampling the interval of measurements.
	settling = 2 * time.Second
	span     = 5 * time.Second
	sampling = 250 * time.Millisecond
)

// sample is a reading of the interface's counter.
type sample struct {
	at    time.Time
	bytes int64
}

// watch samples one direction of the interface for d.
func (w *wire) watch(t *testing.T, up bool, d time.Duration) (seen []sample) {
	t.Helper()
	ticker := time.NewTicker(sampling)
	defer ticker.Stop()
	for ; len(seen) == 0 || seen[len(seen)-1].at.Sub(seen[0].at) < d; <-ticker.C {
		at, rx, tx, err := netlab.Dated(w.host.Counters)
		require.NoError(t, err)
		if up {
			rx = tx
		}
		seen = append(seen, sample{at, rx})
	}
	return seen
}

// extremes returns the lowest and the highest rate over span, divided by the cap.
func extremes(seen []sample, limit api.Rate) (low, high float64) {
	low = math.Inf(1)
	for i, from := range seen {
		for _, to := range seen[i:] {
			if took := to.at.Sub(from.at); took >= span {
				got := float64(to.bytes-from.bytes) / took.Seconds() / limit.BytesPerSecond()
				low, high = min(low, got), max(high, got)
				break
			}
		}
	}
	return low, high
}

// flow sends as much as the bucket admits until the test ends.
func (w *wire) flow(up bool, b *Bucket) {
	from, to := net.Conn(w.here), w.far
	if up {
		w.here.Limit(nil, []*Bucket{b})
	} else {
		w.here.Limit([]*Bucket{b}, nil)
		from, to = w.far, w.here
	}
	go func() { _, _ = io.Copy(from, endless{}) }()
	go func() { _, _ = io.Copy(io.Discard, to) }()
}

// requireCap watches the interface for d, and checks the rate over every span.
func (w *wire) requireCap(t *testing.T, up bool, d time.Duration, limit api.Rate) (low, high float64) {
	t.Helper()
	seen := w.watch(t, up, d)
	low, high = extremes(seen, limit)
	t.Logf("%s: %.1f to %.1f %% of the cap over any %s", limit, low*100, high*100, span)
	require.Positive(t, high)
	if row.Recording() { // the page marks a missed goal
		return low, high
	}
	require.LessOrEqual(t, high, 1.01, "%+v", seen)
	if tier.Long() {
		require.GreaterOrEqual(t, low, 0.93)
	}
	return low, high
}

func TestCapsHoldOnTheWire(t *testing.T) {
	tier.Root(t)
	limits := tier.Size(nil, []api.Rate{8_000_000}, []api.Rate{1_000_000, 8_000_000, 50_000_000})
	var mu sync.Mutex
	lowest, highest := math.Inf(1), 0.0
	t.Run("all", func(t *testing.T) {
		for _, up := range []bool{true, false} {
			for _, limit := range limits {
				t.Run(fmt.Sprintf("up=%v/%s", up, limit), func(t *testing.T) {
					t.Parallel()
					w := newWire(t)
					w.flow(up, NewBucket(limit))
					w.watch(t, up, settling)
					low, high := w.requireCap(t, up, tier.Size(span, span, 2*span), limit)
					mu.Lock()
					defer mu.Unlock()
					lowest, highest = min(lowest, low), max(highest, high)
				})
			}
		}
	})
	require.NoError(t, row.Add("lowest share of the cap", 100*lowest, "%", "≥ 93"))
	require.NoError(t, row.Add("highest share of the cap", 100*highest, "%", "≤ 101"))
}

func TestNewCapTakesHoldOnTheWire(t *testing.T) {
	tier.Root(t)
	lower, higher := [2]api.Rate{20_000_000, 2_000_000}, [2]api.Rate{2_000_000, 20_000_000}
	for _, up := range []bool{true, false} {
		for _, change := range tier.Size(nil, [][2]api.Rate{lower}, [][2]api.Rate{lower, higher}) {
			t.Run(fmt.Sprintf("up=%v/%s to %s", up, change[0], change[1]), func(t *testing.T) {
				t.Parallel()
				w := newWire(t)
				b := NewBucket(change[0])
				w.flow(up, b)
				w.watch(t, up, settling)
				b.SetRate(change[1])
				w.watch(t, up, settling)
				w.requireCap(t, up, span, change[1])
			})
		}
	}
}

// endless returns zeros without end, in parts of 16 KiB.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return min(len(p), 16<<10), nil }
