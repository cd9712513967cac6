package swarm

import (
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/yield"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/meter"
	"redflag/ratelimit"
)

func TestLimitsFollowTheSchedule(t *testing.T) {
	l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger(), Download: 4_000_000})
	l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{
		api.SettingAgentDownload: "8mbit",
		api.SettingAgentSite:     "100mbit",
		api.SettingAgentSchedule: "mon-fri 08:00-18:00 UTC down=2mbit up=1mbit",
	}}))
	monday := time.Date(2026, 7, 6, 7, 59, 59, 0, time.UTC)
	l.refresh(monday)
	require.Equal(t, api.Rate(4_000_000), l.download.Rate(), "the machine's own cap is stricter than the cluster's")
	require.Equal(t, api.Unlimited, l.upload.Rate())
	require.Equal(t, api.Rate(100_000_000), l.siteUpload.Rate())
	l.refresh(monday.Add(time.Second))
	require.Equal(t, api.Rate(2_000_000), l.download.Rate())
	require.Equal(t, api.Rate(1_000_000), l.upload.Rate())
	l.refresh(monday.Add(10 * time.Hour))
	require.Equal(t, api.Rate(2_000_000), l.download.Rate(), "still within")
	l.refresh(monday.Add(10*time.Hour + time.Second))
	require.Equal(t, api.Rate(4_000_000), l.download.Rate())
}

func TestScheduleEdgeIsFeltWithinTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		edge := time.Date(2026, 7, 6, 18, 0, 0, 0, time.UTC)
		time.Sleep(time.Until(edge.Add(-time.Second / 2))) // the clock of synctest starts in 2000
		l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
		l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{
			api.SettingAgentSchedule: "mon-fri 08:00-18:00 UTC down=2mbit; mon-fri 18:00-24:00 UTC down=20mbit",
		}}))
		require.Equal(t, api.Rate(2_000_000), l.download.Rate())
		go func() { _ = l.Run(t.Context()) }()
		time.Sleep(time.Until(edge.Add(2 * time.Second)))
		require.Equal(t, api.Rate(20_000_000), l.download.Rate())
	})
}

func TestLimitsHoldASiteBudget(t *testing.T) {
	l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
	l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{api.SettingSiteDownload: "20mbit"}}))
	require.Equal(t, ratelimit.Trickle, l.download.Rate(), "without a lease all of it may be another's")
	require.Equal(t, api.Unlimited, l.upload.Rate())
	now := time.Now()
	l.setLease(api.Lease{Download: 4_000_000, For: api.Duration(time.Hour)}, now)
	require.Equal(t, api.Rate(4_000_000), l.download.Rate())
	l.refresh(now.Add(time.Hour + time.Second))
	require.Equal(t, ratelimit.Trickle, l.download.Rate(), "nor after it has ended")
}

// endless is a connection that delivers at a rate, for tests with the clock of synctest.
type endless struct {
	net.Conn
	rate api.Rate
}

func (e endless) Read(p []byte) (int, error) {
	time.Sleep(time.Duration(float64(len(p)) / e.rate.BytesPerSecond() * float64(time.Second)))
	return len(p), nil
}

// download reads from a link within the limits of l until the test ends.
func download(t *testing.T, l *Limits, link api.Rate) {
	t.Helper()
	unused, _ := net.Pipe()
	c := ratelimit.NewConn(endless{unused, link})
	c.Limit([]*ratelimit.Bucket{l.download}, nil)
	var reader sync.WaitGroup
	reader.Go(func() {
		for b := make([]byte, 16<<10); t.Context().Err() == nil; {
			_, _ = c.Read(b)
		}
	})
	t.Cleanup(reader.Wait)
}

// TestSiteBudgetHolds divides the bandwidth of a site among six agents that start one after the
// other. Later one of them loses its node. TestSiteBudgetHoldsOnTheWire does it on a real link.
func TestSiteBudgetHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const agents, total, renewal, lease, span = 6, api.Rate(20_000_000), time.Second, 5 * time.Second / 2, 5 * time.Second
		budget := ratelimit.NewBudget()
		var all []*Limits
		var away atomic.Bool
		for i := range agents {
			l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
			l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{api.SettingSiteDownload: total.String()}}))
			all = append(all, l)
			download(t, l, 10*total)
			go func() { _ = l.Run(t.Context()) }()
			go func() {
				for wait := time.Duration(i) * renewal / 2; backoff.Sleep(t.Context(), wait) && (i > 0 || !away.Load()); wait = renewal {
					share := budget.Lease("site", strconv.Itoa(i), total, lease, time.Now())
					l.setLease(api.Lease{Download: share, For: api.Duration(lease)}, time.Now())
				}
			}()
		}
		passed := func() (sum int64) {
			for _, l := range all {
				sum += l.download.Passed()
			}
			return sum
		}
		used := func() float64 {
			before := passed()
			time.Sleep(span)
			return float64(passed()-before) / span.Seconds() / total.BytesPerSecond()
		}
		require.Less(t, used(), 1.03, "while the agents join")
		require.InDelta(t, 1, used(), 0.03)
		away.Store(true)
		require.Less(t, used(), 1.03, "while a lease ends")
		require.InDelta(t, 1, used(), 0.03, "the others divide the share of the silent agent")
		require.Equal(t, ratelimit.Trickle, all[0].Download())
	})
}

// TestLimitsYield connects the controller of package yield with the setting and the caps. Other
// traffic fills the queue of the link for a while. TestYieldOnTheWire does it on a real link.
func TestLimitsYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const link = api.Rate(8_000_000)
		l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
		set := func(on string) {
			l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{api.SettingAgentYield: on}}))
		}
		var queue atomic.Int64
		set("true")
		yielding := l.yielding()
		yielding.Neighbours = func() int { return 0 }
		yielding.Interface = func() (string, yield.Bytes, error) { return "", yield.Bytes{}, errors.ErrUnsupported }
		yielding.Delay = func() (meter.Delay, bool) {
			return meter.Delay{Took: 5*time.Millisecond + time.Duration(queue.Load())}, true
		}
		download(t, l, link)
		time.Sleep(time.Second)
		go func() { _ = yield.Run(t.Context(), yielding) }()
		yieldsAfter := func(d time.Duration) bool {
			time.Sleep(d)
			return l.Download() != api.Unlimited && l.Download() < link/2
		}
		require.False(t, yieldsAfter(10*time.Second), "the transfer is alone")
		queue.Store(int64(200 * time.Millisecond))
		require.True(t, yieldsAfter(12*time.Second))
		queue.Store(0)
		require.False(t, yieldsAfter(time.Minute), "the transfer comes back")
		queue.Store(int64(200 * time.Millisecond))
		require.True(t, yieldsAfter(12*time.Second))
		set("false")
		require.False(t, yieldsAfter(2*time.Second), "the setting is off")
	})
}

func TestVisitorKeepsToTheCapsOfItsHost(t *testing.T) {
	l, now := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()}), time.Now()
	l.setLease(api.Lease{Download: 1_000_000, For: api.Duration(time.Hour)}, now)
	require.EqualValues(t, 1_000_000, l.Download())
	l.refresh(now.Add(2 * time.Hour))
	require.EqualValues(t, 62_500, l.Download())
	l.noLease()
	l.refresh(now)
	require.Equal(t, api.Unlimited, l.Download())
}
