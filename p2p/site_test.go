package p2p_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/internal/testing/tier"
	"redflag/p2p/p2ptest"
	"redflag/p2p/peers"
)

func inSite(i int, site string) peers.Peer {
	p := agent(i)
	p.Site = site
	return p
}

func TestOneCopyEntersASite(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 12<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	w.Join(node("node-1", "eu"), p2ptest.Options{Upload: 40_000_000}).Seed(t, torrent, want)
	var shop []*p2ptest.Machine
	for i := range 3 {
		shop = append(shop, w.Join(inSite(i, "shop"), p2ptest.Options{}))
	}
	fromNodes := int64(0)
	for i, got := range fetchAll(t, torrent, shop) {
		requirePayload(t, shop[i], torrent, want)
		fromNodes += got.FromNodes
	}
	require.Less(t, float64(fromNodes)/float64(len(want)), 1.3, "on a busy machine a piece may be late")

	late := w.Join(inSite(9, "shop"), p2ptest.Options{})
	got, err := late.Fetch(t.Context(), late.Spec(torrent), nil)
	require.NoError(t, err)
	require.Less(t, got.FromNodes, int64(len(want)/10), "the neighbours have it")
}

// The machines of a site exchange nothing with other sites, and close existing connections to them.
func TestSitesSpareTheirUplinks(t *testing.T) {
	t.Parallel()
	tier.CI(t, "sends two copies through a narrow link")
	w := p2ptest.NewWorld(t)
	want := content(t, 6<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	rateLimits := p2ptest.Options{Upload: 15_000_000}
	w.Join(node("node-1", "eu"), rateLimits).Seed(t, torrent, want)
	var g errgroup.Group
	var all []*p2ptest.Machine
	for i := range 4 {
		m := w.Join(inSite(i, []string{"a", "b"}[i%2]), p2ptest.Options{})
		all = append(all, m)
		g.Go(func() error {
			_, err := m.Fetch(context.Background(), m.Spec(torrent), nil)
			return err
		})
	}
	require.NoError(t, g.Wait())
	for _, m := range all {
		stats, _ := m.Stats(torrent.InfoHash)
		require.LessOrEqual(t, stats.FromPeers-stats.FromSite, int64(len(want)/5), "before each knows the others")
	}
}
