package p2p_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/p2ptest"
)

func awaitDormant(t *testing.T, m *p2ptest.Machine) {
	t.Helper()
	require.Eventually(t, func() bool {
		m.CloseIdle()
		return len(m.Shares()) == 0
	}, testwait.Patience, 10*time.Millisecond)
}

func TestPayloadIsOpenOnlyWhileItIsFetched(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 300<<10)
	torrent := p2ptest.MakeTorrent(t, want)
	n := w.Join(node("node-1", "eu"), p2ptest.Options{CloseIdle: true})
	n.Seed(t, torrent, want)
	requirePayload(t, n, torrent, want)
	info, err := n.Info(torrent.InfoHash)
	require.NoError(t, err)
	require.Equal(t, torrent.Info, info)
	require.Empty(t, n.Unfinished(time.Now().Add(time.Hour)))
	require.Empty(t, n.Shares(), "none of that opens it")

	for i := 1; i <= 2; i++ {
		a := w.Join(agent(i), p2ptest.Options{})
		startFetching(t, torrent, a)()
		requirePayload(t, a, torrent, want)
		require.NoError(t, a.Close())
		awaitDormant(t, n)
		stats, _ := n.Stats(torrent.InfoHash)
		require.GreaterOrEqual(t, stats.ToPeers, int64(i)*torrent.Length, "the counts go on")
	}

	require.NoError(t, n.Close())
	n = w.Join(n.Peer, p2ptest.Options{CloseIdle: true, Dir: n.Dir})
	require.Equal(t, []string{torrent.InfoHash}, n.Complete())
	require.Equal(t, 1, n.CountComplete())
	require.Empty(t, n.Shares(), "a start opens nothing")
	got := make([]byte, len(want))
	for range 3 {
		require.NoError(t, n.Read(torrent.InfoHash, 0, got))
		n.CloseIdle()
		require.Len(t, n.Shares(), 1, "a reader keeps it open")
	}
	require.Equal(t, want, got)
	awaitDormant(t, n)
	require.NoError(t, n.Remove(torrent.InfoHash))
	require.False(t, n.Has(torrent.InfoHash))
}

func TestSlowPeerKeepsPayloadOpen(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 1<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	n := w.Join(node("node-1", "eu"), p2ptest.Options{CloseIdle: true, HoldAfter: 100 << 10})
	n.Seed(t, torrent, want)
	wait := startFetching(t, torrent, w.Join(agent(1), p2ptest.Options{}))
	require.Eventually(t, func() bool {
		stats, _ := n.Stats(torrent.InfoHash)
		return stats.ToPeers > 0
	}, testwait.Patience, 10*time.Millisecond)
	n.CloseIdle()
	n.CloseIdle()
	require.Len(t, n.Shares(), 1)
	n.Release()
	wait()
}

func TestDamageToDormantPayloadIsNoticed(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(*p2ptest.Machine, string){
		"by the regular look": func(m *p2ptest.Machine, _ string) { m.RecheckChanged() },
		"by a reader":         func(m *p2ptest.Machine, hash string) { _ = m.Read(hash, 0, make([]byte, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := content(t, 300<<10)
			torrent := p2ptest.MakeTorrent(t, want)
			damaged := make(chan p2p.Damage, 1)
			n := p2ptest.NewWorld(t).Join(node("node-1", "eu"), p2ptest.Options{CloseIdle: true, Damaged: func(d p2p.Damage) { damaged <- d }})
			n.Seed(t, torrent, want)
			n.RecheckChanged()
			require.True(t, n.Has(torrent.InfoHash))

			want[0] ^= 1
			file := filepath.Join(n.Dir, torrent.InfoHash, "data")
			require.NoError(t, os.WriteFile(file, want, 0o600))
			require.NoError(t, os.Chtimes(file, time.Time{}, time.Now().Add(time.Hour)))
			notice(n, torrent.InfoHash)
			require.False(t, n.Has(torrent.InfoHash))
			require.Eventually(t, func() bool { return len(damaged) == 1 }, testwait.Patience, 10*time.Millisecond)
		})
	}
}
