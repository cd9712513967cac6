package idle

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/sockets"
	"redflag/internal/testing/memnet"
	"redflag/internal/wire/shortpoll"
)

// firewall is the link of a machine. It sees the sealed polls, and can drop them.
type firewall struct {
	*memnet.Host
	onlyTLS atomic.Bool
	sealed  atomic.Int64
	last    atomic.Pointer[[]byte]
}

func (f *firewall) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	conn, err := f.Host.Dial(ctx, d, network, addr)
	if err != nil {
		return nil, err
	}
	return inspected{conn, f}, nil
}

type inspected struct {
	net.Conn
	by *firewall
}

func (c inspected) Write(p []byte) (int, error) {
	if len(p) > 1 && p[0] == shortpoll.SealedMark {
		c.by.sealed.Add(1)
		if c.by.last.Store(new(slices.Clone(p))); c.by.onlyTLS.Load() {
			return len(p), nil
		}
	}
	return c.Conn.Write(p)
}

func (c inspected) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	sockets.KeepAlive(c.Conn, cfg)
	return nil
}

// simulateCrowd is simulateShops with a node that keeps no connection open.
func simulateCrowd(t *testing.T, f func(*shops)) {
	t.Helper()
	simulateShops(t, func(s *shops) {
		s.Set("", api.SettingPollConnections, "0")
		s.Set("", api.SettingAgentScan, "0s")
		f(s)
	})
}

// answers reports whether the node answers a sealed poll from another host.
func (s *shops) answers(frame []byte) bool {
	s.T.Helper()
	conn, err := s.Net.Host("127.72.2.1").DialContext(s.T.Context(), "tcp", s.Node.Config.MeshListen)
	require.NoError(s.T, err)
	defer conn.Close()
	_, err = conn.Write(frame)
	require.NoError(s.T, err)
	answer, err := shortpoll.ReadFrame(conn)
	require.NoError(s.T, err)
	return len(answer) > 0
}

func TestIdleHourWithoutAConnection(t *testing.T) {
	simulateCrowd(t, func(s *shops) {
		s.usage(time.Hour, func() {}, idleRow{id: "crowded", idle: "1m", mb: 34, messages: 2 * 73})
		within(s.T, 100*time.Second, "a command arrives with the next poll", s.roll(api.Selector{All: true}, "2", api.Plan{}))
	})
}

func TestSealedPollCountsOnceAndUntilRevocation(t *testing.T) {
	simulateCrowd(t, func(s *shops) {
		t, link := s.T, s.addAgent("till", "shop")
		// intercept returns the agent's next sealed poll, which has not reached the node.
		intercept := func() []byte {
			link.onlyTLS.Store(true)
			defer link.onlyTLS.Store(false)
			for before := link.sealed.Load(); link.sealed.Load() == before; {
				time.Sleep(time.Second)
			}
			return *link.last.Load()
		}
		poll := intercept()
		require.True(t, s.answers(poll))
		require.False(t, s.answers(poll), "replayed")

		time.Sleep(5 * time.Minute)
		poll = intercept()
		s.Node.Do(http.MethodPost, "/v1/agents/till/revoke", struct{}{}, nil)
		require.False(t, s.answers(poll), "revoked")
	})
}

func TestRotationOfTheCAReachesSealingAgents(t *testing.T) {
	simulateCrowd(t, func(s *shops) {
		link := s.addAgent("till", "shop")
		time.Sleep(5 * time.Minute)
		require.Positive(s.T, link.sealed.Load())
		s.Node.Do(http.MethodPost, "/v1/ca/rotate", nil, nil)
		within(s.T, 30*time.Minute, "the old CA is gone", func() bool {
			var status api.CAStatus
			s.Node.Do(http.MethodGet, "/v1/ca", nil, &status)
			return len(status.Authorities) == 1 && len(status.Waiting) == 0
		})
	})
}

func TestFirewallThatAllowsOnlyTLS(t *testing.T) {
	simulateCrowd(t, func(s *shops) {
		link := s.addAgent("till", "shop")
		link.onlyTLS.Store(true)
		time.Sleep(30 * time.Minute)
		require.EqualValues(s.T, 2, link.sealed.Load(), "the agent has stopped trying")
		within(s.T, 100*time.Second, "a command arrives with the next poll", s.roll(api.Selector{All: true}, "1", api.Plan{}))

		link.onlyTLS.Store(false)
		time.Sleep(time.Hour)
		require.Greater(s.T, link.sealed.Load(), int64(10), "the agent seals its polls again")
	})
}
