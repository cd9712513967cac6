package swarm

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/testing/memnet"
	"redflag/p2p"
)

// receive downloads size bytes within the limits of l, and takes a tenth of a second for each part of them.
func receive(t *testing.T, l *Limits, network *memnet.Net, size, part int) {
	t.Helper()
	ln, err := network.Host("127.0.0.2").Listen(t.Context(), &net.ListenConfig{}, "tcp", ":0")
	require.NoError(t, err)
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			for range size / part {
				time.Sleep(time.Second / 10)
				_, _ = c.Write(make([]byte, part))
			}
			_ = c.Close()
		}
	}()
	raw, err := l.meter.Network(meter.Payloads).Dial(t.Context(), &net.Dialer{}, "tcp", ln.Addr().String())
	require.NoError(t, err)
	defer raw.Close()
	_, err = io.CopyN(io.Discard, rateLimited(raw, l), int64(size))
	require.NoError(t, err)
}

func meteredLimits(network *memnet.Net) *Limits {
	return NewLimits(LimitsConfig{Logger: hclog.NewNullLogger(), Meter: meter.New(network.Host("127.0.0.3"), func(net.Addr) bool { return false })})
}

func TestTrafficWakesTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		var looks atomic.Int32
		l := meteredLimits(&network)
		l.now = func() time.Time { looks.Add(1); return time.Now() }
		go func() { _ = l.Run(t.Context()) }()
		time.Sleep(time.Hour + time.Second/2)
		require.EqualValues(t, 2, looks.Load())

		receive(t, l, &network, 2_000_000, 10_000)
		time.Sleep(time.Minute)
		require.InEpsilon(t, 800_000, int64(l.Speed()), 0.1)
		looks.Store(0)
		time.Sleep(time.Hour)
		require.Zero(t, looks.Load())
	})
}

// seeded is a swarm with one complete payload. It records the payload's audience.
type seeded struct {
	transfers
	seeder
	storage
	audience atomic.Int32
	removed  atomic.Bool
}

func (*seeded) Complete() []string             { return []string{"payload"} }
func (*seeded) Stats(string) (p2p.Stats, bool) { return p2p.Stats{}, true }
func (*seeded) LastUse(string) time.Time       { return time.Time{} }
func (*seeded) Has(string) bool                { return false }
func (*seeded) IsInstalled(string) bool        { return false }
func (*seeded) Unfinished(time.Time) []string  { return nil }
func (s *seeded) Remove(string) error          { s.removed.Store(true); return nil }

func (s *seeded) Give(_ string, to p2p.Audience) (bool, error) {
	return s.audience.Swap(int32(to)) != int32(to), nil
}

func TestSeedingWakesForEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		var metered atomic.Bool
		var free atomic.Int64
		free.Store(1 << 40)
		l, sw := meteredLimits(&network), &seeded{}
		s := &Swarm{opened: &peers{sw, sw, sw}, site: site{ended: time.Now()}, cfg: Config{
			Limits: l, Logger: hclog.NewNullLogger(), Metered: metered.Load,
			DiskFree:  func() (int64, bool) { return free.Load(), true },
			Installed: func() ([]string, error) { return sw.Complete(), nil },
		}}
		go func() { _ = s.RunSeeding(t.Context()) }()
		after := func(change func()) p2p.Audience {
			time.Sleep(time.Minute)
			change()
			time.Sleep(seedingTick)
			synctest.Wait()
			return p2p.Audience(sw.audience.Load())
		}
		require.Equal(t, p2p.Neighbours, after(func() { metered.Store(true); s.Polled() }))
		require.Equal(t, p2p.Everybody, after(func() { metered.Store(false); receive(t, l, &network, 100, 100) }))
		require.Equal(t, p2p.Nobody, after(func() {
			l.Apply(api.AgentSettings{Values: map[api.SettingKey]string{api.SettingSeedTime: "1h"}})
		}))
		after(func() { l.Apply(api.AgentSettings{}) })
		after(func() { s.damages.found(p2p.Damage{}) })
		require.Contains(t, s.Damage(), "no longer shares")

		after(func() { free.Store(roomMargin + 100*fillRate); s.Polled() })
		for !sw.removed.Load() { // another program fills the disk
			require.Greater(t, free.Add(-fillRate/2), int64(roomMargin-2*fillRate))
			time.Sleep(time.Second)
		}
	})
}
