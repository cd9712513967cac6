package swarm

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/p2p"
)

func TestDiscoveryRemembersOnlyCertifiedAgents(t *testing.T) {
	d := &discovery{log: hclog.NewNullLogger(), probes: make(chan struct{}, maxProbes), found: map[string]*candidate{}}
	d.identify = func(_ context.Context, addr string) (p2p.Peer, error) {
		switch addr {
		case "10.0.0.2:7":
			return p2p.Peer{ID: "till-2"}, nil
		case "10.0.0.1:7":
			return p2p.Peer{ID: "self"}, nil
		default:
			return p2p.Peer{}, errors.New("another cluster")
		}
	}
	now := time.Now()
	for _, addr := range []string{"10.0.0.1:7", "10.0.0.2:7", "10.0.0.3:7"} {
		d.meet(t.Context(), addr, now)
	}
	want := []api.SwarmPeer{{ID: "till-2", Addr: "10.0.0.2:7", SameSite: true}}
	require.Eventually(t, func() bool { return len(d.probes) == 0 }, testwait.Patience, time.Millisecond)
	require.Equal(t, want, d.neighbours("self"))

	d.meet(t.Context(), "10.0.0.4:7", now.Add(foundTTL+time.Second))
	require.Empty(t, d.neighbours("self"), "the others were silent for long")
	for range 2 * maxFound {
		d.meet(t.Context(), netip.AddrFrom4([4]byte{10, 0, 1, byte(len(d.found))}).String(), now)
	}
	require.LessOrEqual(t, len(d.found), maxFound)
}

func TestBroadcast(t *testing.T) {
	for network, want := range map[string]string{"192.168.7.11/24": "192.168.7.255", "10.1.2.3/22": "10.1.3.255", "10.1.2.3/32": "10.1.2.3"} {
		require.Equal(t, want, broadcast(netip.MustParsePrefix(network)).String())
	}
}

func FuzzDiscovery(f *testing.F) {
	f.Add(discoveryMessage(question, 7070))
	f.Add([]byte(discoveryMagic + "\x02\x00\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		kind, port, ok := parseDiscovery(b)
		if ok {
			require.Equal(t, b[:len(discoveryMagic)+3], discoveryMessage(kind, port))
		}
	})
}
