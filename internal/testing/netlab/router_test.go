//go:build linux

package netlab_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// In these networks an answer takes less than a millisecond. An attempt that must fail ends after
// noAnswer; one that must succeed may be held up by a busy machine.
const noAnswer = 500 * time.Millisecond

// newInternet returns the first switch of a new lab, and a host on it.
func newInternet(t *testing.T) (*netlab.Switch, *netlab.Host) {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "ip", "tc", "nft")
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	internet, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	server, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	return internet, server
}

// TestRouterHidesItsMachines has two sites with the same private addresses, as most real sites do.
func TestRouterHidesItsMachines(t *testing.T) {
	t.Parallel()
	internet, server := newInternet(t)
	var err error
	var sites [2]*netlab.Switch
	var machines [2][2]*netlab.Host
	for i := range sites {
		sites[i], err = internet.Router(netlab.Link{Up: 2_000_000, Down: 8_000_000})
		if errors.Is(err, netlab.ErrUnavailable) {
			tier.Missing(t, err)
		}
		require.NoError(t, err)
		for k := range machines[i] {
			machines[i][k], err = sites[i].Host(netlab.Link{})
			require.NoError(t, err)
		}
	}
	require.Equal(t, machines[0][0].IP, machines[1][0].IP)

	answer(t, server, "server")
	answer(t, machines[0][1], "neighbour")
	name, seen := call(t, machines[0][0], server.IP, testwait.Patience)
	require.Equal(t, "server", name)
	_, other := call(t, machines[1][0], server.IP, testwait.Patience)
	require.NotEqual(t, seen, other, "each site has an outer address of its own")
	name, _ = call(t, machines[0][0], machines[0][1].IP, testwait.Patience)
	require.Equal(t, "neighbour", name)
	name, _ = call(t, machines[1][0], machines[0][1].IP, noAnswer)
	require.Empty(t, name, "this address belongs to a machine of its own site, which does not listen")
	received, _, err := sites[0].Counters()
	require.NoError(t, err)
	require.Positive(t, received)

	require.NoError(t, sites[0].Isolate())
	name, _ = call(t, machines[0][0], machines[0][1].IP, noAnswer)
	require.Empty(t, name, "clients are isolated")
	require.NoError(t, sites[0].Cut(true))
	name, _ = call(t, machines[0][0], server.IP, noAnswer)
	require.Empty(t, name, "the link is cut")
}

// answer makes a host send its name, and the caller's address as it sees it.
func answer(t *testing.T, h *netlab.Host, name string) {
	t.Helper()
	require.NoError(t, h.Do(func() error {
		ln, err := net.Listen("tcp", h.IP+":80")
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = ln.Close() })
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
				_, _ = io.WriteString(c, name+" "+host)
				_ = c.Close()
			}
		}()
		return nil
	}))
}

// call returns the name of the host that answers at ip, and the caller's address as that host sees it.
func call(t *testing.T, from *netlab.Host, ip string, within time.Duration) (name, seen string) {
	t.Helper()
	_ = from.Do(func() error {
		c, err := net.DialTimeout("tcp", ip+":80", within)
		if err != nil {
			return err
		}
		defer c.Close()
		var b []byte
		b, err = io.ReadAll(c)
		for i, x := range b {
			if x == ' ' {
				name, seen = string(b[:i]), string(b[i+1:])
			}
		}
		return err
	})
	return name, seen
}

// TestLowerSwitchCountsItsCable has a site without a router, whose machines share one cable.
func TestLowerSwitchCountsItsCable(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "ip", "tc")
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	hub, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	site, err := lab.Switch(hub, netlab.Link{Up: 2_000_000, Down: 8_000_000})
	require.NoError(t, err)
	server, err := hub.Host(netlab.Link{})
	require.NoError(t, err)
	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)

	answer(t, server, "server")
	name, seen := call(t, machine, server.IP, testwait.Patience)
	require.Equal(t, []string{"server", machine.IP}, []string{name, seen})
	received, sent, err := site.Counters()
	require.NoError(t, err)
	require.Positive(t, received)
	require.Positive(t, sent)
}

func TestLabNoticesANodeThatConnectsToASite(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "ip", "tc", "nft")
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.Error(t, lab.Close()) })
	internet, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	node, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	source, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	site, err := internet.Router(netlab.Link{})
	require.NoError(t, err)
	require.NoError(t, node.RunsNode(7420))

	router := site.Gateway().IP + ":7424"
	for _, addr := range []string{source.IP + ":80", router} {
		require.Error(t, node.Do(func() error {
			_, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
			return err
		}), "nothing listens there")
	}
	dials, err := lab.DialsToSites()
	require.NoError(t, err)
	require.Equal(t, map[netip.AddrPort]int{netip.MustParseAddrPort(router): 1}, dials)
}
