package p2p_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/p2p"
	"redflag/p2p/p2ptest"
)

// A copy goes bad before or after it was first sent. Its owner notices, and sends no bad block.
func TestCopyThatHasGoneBadIsNotSent(t *testing.T) {
	t.Parallel()
	for name, sentBefore := range map[string]bool{"never sent": false, "sent before": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := p2ptest.NewWorld(t)
			want := content(t, 1<<20+77)
			torrent := p2ptest.MakeTorrent(t, want)
			damaged := make(chan p2p.Damage, 1)
			owner := w.Join(agent(1), p2ptest.Options{Damaged: func(d p2p.Damage) { damaged <- d }})
			owner.Seed(t, torrent, want)
			if sentBefore {
				got := make([]byte, len(want)-5)
				require.NoError(t, owner.Read(torrent.InfoHash, 5, got))
				require.Equal(t, want[5:], got)
				require.Zero(t, owner.RecheckedBytes(), "requests do not make the owner verify all of its copy")
			}
			want[500_000] ^= 1
			require.NoError(t, os.WriteFile(filepath.Join(owner.Dir, torrent.InfoHash, "data"), want, 0o600))
			want[500_000] ^= 1

			neighbour := w.Join(agent(2), p2ptest.Options{})
			wait := startFetching(t, torrent, neighbour)
			select {
			case d := <-damaged:
				require.Equal(t, torrent.PieceLength, d.Lost)
				require.Equal(t, torrent.InfoHash, d.InfoHash)
			case <-time.After(p2p.ChangeInterval / 2):
				t.Fatal("the owner has not noticed it while it read the piece")
			}
			w.Join(node("node-1", "eu"), p2ptest.Options{}).Seed(t, torrent, want)
			got, err := owner.Fetch(t.Context(), owner.Spec(torrent), nil)
			require.NoError(t, err)
			require.Equal(t, torrent.PieceLength, got.FromNodes+got.FromPeers)
			wait()
			requirePayload(t, owner, torrent, want)
			stats, _ := neighbour.Stats(torrent.InfoHash)
			require.Zero(t, stats.Corrupt)
		})
	}
}

// A neighbour that does not check its copy, as agents of earlier versions, is banned for a while.
func TestBanEnds(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	bad, good := p2ptest.MakeTorrent(t, content(t, 300<<10)), content(t, 400<<10)
	old := w.Join(agent(1), p2ptest.Options{Lies: true})
	old.Seed(t, bad, make([]byte, bad.Length))
	logs, logger := debugLog()
	m := w.Join(agent(2), p2ptest.Options{Logger: logger})
	m.SetFirstBan(time.Millisecond)
	go func() { _, _ = m.Fetch(t.Context(), m.Spec(bad), nil) }()
	awaitLog(t, logs, "peer banned")
	require.NoError(t, old.Remove(bad.InfoHash))

	torrent := p2ptest.MakeTorrent(t, good)
	old.Seed(t, torrent, good)
	startFetching(t, torrent, m)()
	requirePayload(t, m, torrent, good)
}
