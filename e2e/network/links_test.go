//go:build linux

package network

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// randomPackages returns packages of some sizes, for which no delta helps.
func randomPackages(t *testing.T, sizes ...int) *update {
	t.Helper()
	maker := harness.NewAptSource(t, harness.Must(net.Listen("tcp", "127.0.0.1:0")))
	u := &update{}
	old, fresh := map[string]int{}, map[string]int{}
	for i, size := range sizes {
		name := fmt.Sprint("package", i)
		old[name] = 1
		fresh[name] = size
		u.old = append(u.old, maker.Pool(name, "1"))
		u.fresh = append(u.fresh, maker.Pool(name, "2"))
	}
	maker.Publish("1", old)
	maker.Publish("2", fresh)
	return u
}

// patchOnce requires that a patch set is installed at the first try, through the mesh, with a true bill. It returns how many
// copies have crossed the link.
func (s *remoteSite) patchOnce(u *update) float64 {
	s.T.Helper()
	s.CommandTime = 5 * time.Minute
	f := s.startAgents()
	f.approve(u)
	c, usageError := f.patch(u)
	for _, name := range u.names(s.T) {
		require.Len(s.T, s.source.Requests(name, "2"), 1, "only the node fetches %s from its origin", name)
	}
	require.Less(s.T, usageError, 10.0)
	s.Eventually("the site shows the rate of its link", func() bool {
		share := float64(f.usage("remote").Rate) / float64(s.link.Rate)
		return share > 0.5 && share < 1.25
	})
	return c.bytes / float64(u.size())
}

// The site's own downloads fill the queue, and must not make the node look dead.
func TestPatchSetCrossesASlowLinkOnce(t *testing.T) {
	t.Parallel()
	s := newRemoteSite(t, badLink{Quality: netlab.Quality{Rate: 128_000, Delay: 300 * time.Millisecond, Queue: 3 * time.Second}, machines: 3})
	u := randomPackages(t, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000)
	require.Less(t, s.patchOnce(u), 1.9, "polls and handshakes weigh much beside so small a set")
}

// Joining a swarm takes about ten round trips.
func TestLoneDistantMachineJoinsNoSwarm(t *testing.T) {
	t.Parallel()
	s := newRemoteSite(t, badLink{Quality: netlab.Quality{Rate: 6_000_000, Delay: 260 * time.Millisecond, Queue: time.Second}, machines: 1})
	s.CommandTime = 5 * time.Minute
	u := randomPackages(t, 1_200_000)
	f := s.startAgents()
	f.approve(u)
	hitsBefore := f.cacheHits()
	c, usageError := f.patch(u)
	require.False(t, f.hasLogged("payload fetched"), "a swarm has brought a file")
	require.Less(t, c.bytes/float64(u.size()), 1.2)
	require.Less(t, usageError, 10.0)
	require.True(t, f.hasLogged("the link is quicker than a rebuild"), "the package has measured the link")
	require.Equal(t, hitsBefore+1, f.cacheHits(), "the package is the only file that the machine has taken from the cache")
}

// cacheHits returns how many requests the package cache of the only node has answered from its disk.
func (f *remoteFleet) cacheHits() int {
	f.T.Helper()
	var nodes []struct{ Hits int }
	f.RunJSON(&nodes, "mirror")
	require.Len(f.T, nodes, 1)
	return nodes[0].Hits
}

// approveOverThinLink returns a lone, distant machine with an approved update, whose delta is quicker than its package.
func approveOverThinLink(t *testing.T) (*remoteFleet, *update) {
	t.Helper()
	s := newRemoteSite(t, badLink{Quality: netlab.Quality{Rate: 512_000, Delay: 260 * time.Millisecond, Queue: time.Second}, machines: 1})
	s.CommandTime = 5 * time.Minute
	u := &update{}
	for version, files := range map[int]*[]string{1: &u.old, 2: &u.fresh} {
		maker := harness.NewAptSource(t, harness.Must(net.Listen("tcp", "127.0.0.1:0")))
		maker.Replace("shop", fmt.Sprint(version), map[string][]byte{"usr/share/shop/data": edition(1, version, 2<<20)})
		*files = []string{maker.Pool("shop", fmt.Sprint(version))}
	}
	f := s.startAgents()
	f.approve(u)
	return f, u
}

func TestLoneDistantMachineOnAThinLinkReturnsToTheDelta(t *testing.T) {
	t.Parallel()
	f, u := approveOverThinLink(t)
	c, _ := f.patch(u)
	require.True(t, f.hasLogged("the link is slower than a rebuild"))
	require.True(t, f.hasLogged("content rebuilt from a delta"))
	require.Less(t, c.bytes/float64(u.size()), 0.7, "the delta has a fifth of the package, and the trial takes a quarter")
}

func TestOutageDuringTheLinkTrialEndsWithTheDelta(t *testing.T) {
	t.Parallel()
	tier.Release(t, "waits for over a minute on a thin link")
	f, u := approveOverThinLink(t)
	part := fmt.Sprintf("%x.partial", sha256.Sum256(harness.Must(os.ReadFile(u.fresh[0]))))
	f.start("2027-01")
	f.flapUntil(f.began, func() bool { return f.roots[0].Must("find "+agentDir+" -size +20k -name '*"+part+"'") != "" })
	f.wire.Cut(true)
	f.Eventually("the machine gives up the whole package", func() bool { return f.hasLogged("download of a whole package given up") })
	f.wire.Cut(false)
	f.flapUntil(f.began, f.finished)
	require.True(t, f.hasLogged("content rebuilt from a delta"))
}

func TestPatchSetContinuesAfterADropout(t *testing.T) {
	t.Parallel()
	s := newRemoteSite(t, badLink{
		Quality: netlab.Quality{Rate: 1_000_000, Delay: 25 * time.Millisecond, Queue: 100 * time.Millisecond}, up: 20 * time.Second, down: 25 * time.Second, machines: 1,
	})
	require.Less(t, s.patchOnce(randomPackages(t, 3_200_000)), 1.3, "the package is too large for one period, and its first part is kept")
	require.Positive(t, s.outages)
}
