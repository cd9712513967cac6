package swarm

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/yield"
	"redflag/api"
	"redflag/bench/row"
	"redflag/internal/net/meter"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// TestYieldOnTheWire shares a link of 20 Mbit/s between a transfer with four connections
// and one foreground connection. It compares what the foreground connection gets without
// and with agent.yield.
func TestYieldOnTheWire(t *testing.T) {
	tier.Release(t, "measures for a minute")
	tier.Root(t)
	tier.Programs(t, "ip", "tc")
	t.Parallel()
	const (
		connections = 4
		settling    = 12 * time.Second
		measured    = 10 * time.Second
	)
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	hub, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	source, err := hub.Host(netlab.Link{Up: 200_000_000, Down: 200_000_000})
	require.NoError(t, err)
	host, err := hub.Host(netlab.Link{Up: 20_000_000, Down: 20_000_000})
	require.NoError(t, err)
	serveEndless(t, source)
	echo := roundTripper(t, host, source)

	set := func(l *Limits, on string) {
		l.Apply(api.NewAgentSettings(api.Settings{Values: map[api.SettingKey]string{api.SettingAgentYield: on}}))
	}
	l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
	idle, err := echo(t.Context())
	require.NoError(t, err)
	yielding := l.yielding()
	yielding.Traffic = l.Applied() // these connections have no meter
	yielding.Neighbours = func() int { return 0 }
	yielding.Probe = func(ctx context.Context) (meter.Delay, error) {
		d, err := echo(ctx)
		d.Least = idle.Took
		return d, err
	}
	yielding.Interface = func() (string, yield.Bytes, error) {
		in, out, err := host.Counters()
		return "eth0", yield.Bytes{Down: in, Up: out}, err
	}
	go func() { _ = yield.Run(t.Context(), yielding) }()
	set(l, "false")
	for range connections {
		takeEndless(t, host, source, l)
	}
	time.Sleep(settling / 4)
	stop, foreground := takeForeground(t, host, source)
	mean := func() float64 {
		before := foreground()
		time.Sleep(measured)
		return float64(foreground()-before) / measured.Seconds()
	}
	without := mean()
	set(l, "true")
	time.Sleep(settling)
	with := mean()
	held := l.download.Rate()
	stop()

	own := l.transferred().Down
	time.Sleep(settling)
	back := func() float64 {
		own = l.transferred().Down
		time.Sleep(measured)
		return float64(l.transferred().Down-own) / measured.Seconds()
	}()
	const link = 20_000_000 / 8
	t.Logf("of the link a foreground connection gets %.0f %% without yielding and %.0f %% with it, %.1f times as much; the transfer is held at %s, and has %.0f %% once it is alone",
		100*without/link, 100*with/link, with/without, held, 100*back/link)
	// Without yielding, the foreground gets what five TCP connections happen to leave
	// each other: from a quarter of the link to 70 %.
	require.Greater(t, with/link, 0.7)
	require.Greater(t, with, without)
	require.Positive(t, held, "there is a cap")
	require.Greater(t, back, 0.6*link, "the transfer comes back")
	require.NoError(t, row.Add("foreground's share of the link with agent.yield", with/link, "of the link", "≥ 0.7"))
}

// takeForeground downloads without limits until stop is called, and counts the bytes.
func takeForeground(t *testing.T, on, from *netlab.Host) (stop func(), count func() int64) {
	t.Helper()
	l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()}) // counts without limiting
	ctx, cancel := context.WithCancel(t.Context())
	takeEndlessUntil(ctx, t, on, from, l)
	return cancel, l.download.Passed
}

// roundTripper returns a function that measures the round trip between two hosts.
func roundTripper(t *testing.T, on, to *netlab.Host) func(context.Context) (meter.Delay, error) {
	t.Helper()
	var l net.Listener
	require.NoError(t, to.Do(func() (err error) {
		l, err = net.Listen("tcp", to.IP+":7001")
		return err
	}))
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		c, err := l.Accept()
		if err == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	var c net.Conn
	require.NoError(t, on.Do(func() (err error) {
		c, err = net.Dial("tcp", to.IP+":7001")
		return err
	}))
	t.Cleanup(func() { _ = c.Close() })
	return func(context.Context) (meter.Delay, error) {
		began := time.Now()
		b := []byte{1}
		if _, err := c.Write(b); err != nil {
			return meter.Delay{}, err
		}
		_, err := io.ReadFull(c, b)
		return meter.Delay{To: to.IP, Took: time.Since(began)}, err
	}
}
