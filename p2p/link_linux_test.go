package p2p_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/p2p/p2ptest"
)

// install fetches a payload from a node, and shares it from an installed file, whose path it returns.
func install(t *testing.T, m *p2ptest.Machine, torrent infodict.Torrent) string {
	t.Helper()
	startFetching(t, torrent, m)()
	downloaded, err := m.Open(torrent.InfoHash)
	require.NoError(t, err)
	defer downloaded.Close()
	path := filepath.Join(t.TempDir(), "program")
	require.NoError(t, os.Link(downloaded.Name(), path))
	require.NoError(t, m.ShareFrom(torrent.InfoHash, path))
	require.NoError(t, os.Chmod(path, 0o755))
	return path
}

func TestInstalledProgramRunsAndIsShared(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	program, err := os.ReadFile("/bin/true")
	require.NoError(t, err)
	torrent := p2ptest.MakeTorrent(t, program)
	seed := w.Join(node("node-1", "eu"), p2ptest.Options{})
	seed.Seed(t, torrent, program)
	owner := w.Join(agent(1), p2ptest.Options{})
	path := install(t, owner, torrent)
	require.NoError(t, seed.Remove(torrent.InfoHash))

	require.NoError(t, exec.CommandContext(t.Context(), path).Run(), "the file is not open for writing")
	require.True(t, owner.IsInstalled(torrent.InfoHash))
	owner.RecheckChanged()
	neighbour := w.Join(agent(2), p2ptest.Options{})
	startFetching(t, torrent, neighbour)()
	requirePayload(t, neighbour, torrent, program)
	require.Zero(t, owner.RecheckedBytes(), "an install is no change")

	require.NoError(t, owner.Remove(torrent.InfoHash))
	require.FileExists(t, path)
}

// Whatever happens to an installed file, the swarm sends none of it, never writes to it, and downloads only the pieces that differ.
func TestChangedInstalledFileIsNeitherSharedNorRepaired(t *testing.T) {
	t.Parallel()
	const at = 500_000
	flip := func(b []byte) []byte { b[at] ^= 1; return b }
	for name, c := range map[string]struct {
		change    func([]byte) []byte
		keepsTime bool // as a bad disk does
		lost      int64
	}{
		"edited":    {change: flip, lost: infodict.MinPieceLength},
		"appended":  {change: func(b []byte) []byte { return append(b, "more"...) }},
		"cut short": {change: func(b []byte) []byte { return b[:len(b)-1] }, lost: infodict.MinPieceLength},
		"gone bad":  {change: flip, keepsTime: true, lost: infodict.MinPieceLength},
	} {
		for _, how := range []string{"is read", "is fetched at once"} {
			t.Run(name+" and "+how, func(t *testing.T) {
				t.Parallel()
				w := p2ptest.NewWorld(t)
				want := content(t, 1<<20)
				torrent := p2ptest.MakeTorrent(t, want)
				w.Join(node("node-1", "eu"), p2ptest.Options{}).Seed(t, torrent, want)
				damaged := make(chan p2p.Damage, 1)
				owner := w.Join(agent(1), p2ptest.Options{Damaged: func(d p2p.Damage) { damaged <- d }})
				path := install(t, owner, torrent)
				before, err := os.Stat(path)
				require.NoError(t, err)
				changed := c.change(slices.Clone(want))
				require.NoError(t, os.WriteFile(path, changed, 0))
				modified := before.ModTime()
				if !c.keepsTime {
					modified = modified.Add(time.Second)
				}
				require.NoError(t, os.Chtimes(path, modified, modified))

				if how == "is read" && c.lost > 0 {
					require.ErrorIs(t, owner.Read(torrent.InfoHash, 0, make([]byte, len(want))), p2p.ErrDisk)
					require.Eventually(t, func() bool { return !owner.Has(torrent.InfoHash) }, testwait.Patience, time.Millisecond)
				}
				got, err := owner.Fetch(t.Context(), owner.Spec(torrent), nil)
				require.NoError(t, err)
				require.Equal(t, c.lost, got.FromNodes)
				requirePayload(t, owner, torrent, want)
				require.False(t, owner.IsInstalled(torrent.InfoHash))
				require.Equal(t, c.keepsTime, len(damaged) == 1, "only a bad disk is reported as one")
				after, err := os.ReadFile(path)
				require.NoError(t, err)
				require.True(t, slices.Equal(changed, after))
			})
		}
	}
}
