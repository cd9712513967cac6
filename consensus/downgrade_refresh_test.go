package consensus

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/memnet"
	"redflag/internal/testing/tier"
)

// The other node, n2, exists only in the state, and is upgraded an hour later.
func TestRefreshedSnapshotStillServesADowngrade(t *testing.T) {
	tier.CI(t, "runs a node for two simulated hours")
	synctest.Test(t, func(t *testing.T) {
		const earlier = state.LevelUnproven - 1
		dir := t.TempDir()
		c := openAtLevel(t, dir, earlier)
		defer func() {
			require.NoError(t, c.Close(t.Context()))
			time.Sleep(time.Hour) // for the timers of libraries
		}()
		require.NoError(t, c.Bootstrap())
		time.Sleep(time.Minute)
		commit(t, c, state.TypePutNode, state.PutNode{Node: api.Node{ID: "n2", Region: "eu", MeshAddr: "127.0.0.3:7420", KeyID: strings.Repeat("2", 64)}})
		require.NoError(t, c.Close(t.Context()))

		c = openAtLevel(t, dir, earlier+1)
		savedAfter := func(pause time.Duration) *SnapshotFile {
			time.Sleep(pause)
			content, err := os.ReadFile(c.cfg.DowngradeFile)
			require.NoError(t, err)
			saved, err := OpenSnapshot(bytes.NewReader(content), int64(len(content)), nil)
			require.NoError(t, err)
			return saved
		}
		first := savedAfter(time.Minute)
		require.Equal(t, earlier+1, c.State().LevelOfNode("n1"))
		refreshed := savedAfter(downgradeRefresh)
		require.Greater(t, refreshed.Header.Index, first.Header.Index)

		commit(t, c, state.TypeAnnounce, state.Announce{NodeID: "n2", Level: earlier + 1})
		require.Equal(t, refreshed.Header.Index, savedAfter(downgradeRefresh).Header.Index, "the level has risen")

		restored, err := state.Open(t.TempDir())
		require.NoError(t, err)
		defer restored.Close()
		require.NoError(t, restored.Restore(refreshed.State()))
		require.NoError(t, applyChanges(restored, time.Now(), []Change{{state.TypeRemoveNode, state.RemoveNode{ID: "n2"}}}))
		require.Equal(t, earlier, restored.Level(), "after a restore has removed the other node")
	})
}

func openAtLevel(t *testing.T, dir string, level int) *Cluster {
	t.Helper()
	ln, err := new(memnet.Net).Host("127.0.0.2").Listen(t.Context(), &net.ListenConfig{}, "tcp", ":7420")
	require.NoError(t, err)
	c, err := Open(Config{
		NodeID: "n1", Addr: ln.Addr().String(), Dir: dir, Listener: ln, Level: level, DowngradeFile: filepath.Join(dir, "saved"),
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
	})
	require.NoError(t, err)
	return c
}
