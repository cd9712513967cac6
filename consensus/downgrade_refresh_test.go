package consensus

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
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
		const earlier = state.Floor
		dir := t.TempDir()
		c := openAtLevel(t, dir, earlier)
		defer func() {
			require.NoError(t, c.Close(t.Context()))
			time.Sleep(time.Hour) // for the timers of libraries
		}()
		require.NoError(t, c.Bootstrap())
		time.Sleep(time.Minute)
		secret := make([]byte, sha256.Size)
		commit(t, c, state.TypeCreateToken, state.CreateToken{Token: api.Token{ID: "nodes", Kind: api.TokenNode, Seats: 1}, SecretHash: secret, TTL: time.Hour})
		for _, id := range []string{"n1", "n2"} {
			public, _ := signerOf(id)(nil)
			node := api.Node{ID: id, Region: "eu", MeshAddr: id + ":7420", KeyID: fmt.Sprintf("%x", sha256.Sum256(public))}
			commit(t, c, state.TypePutNode, state.PutNode{Node: node, TokenID: "nodes", TokenSecretHash: secret})
		}
		announce := func(level int) {
			e := state.Announce{NodeID: "n2", Level: level}
			e.PublicKey, e.Signature = signerOf("n2")(state.LevelClaim("n2", level))
			commit(t, c, state.TypeAnnounce, e)
		}
		announce(earlier)
		time.Sleep(time.Minute)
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

		announce(earlier + 1)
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
		NodeID: "n1", Addr: ln.Addr().String(), Dir: dir, Listener: ln, Level: level, Sign: signerOf("n1"), DowngradeFile: filepath.Join(dir, "saved"),
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
	})
	require.NoError(t, err)
	return c
}

// signerOf returns the Config.Sign of a node. consensustest has the same, but imports this package.
func signerOf(id string) func(text []byte) (publicKey, signature []byte) {
	seed := sha256.Sum256([]byte(id))
	key := ed25519.NewKeyFromSeed(seed[:])
	public, _ := x509.MarshalPKIXPublicKey(key.Public())
	return func(text []byte) ([]byte, []byte) { return public, ed25519.Sign(key, text) }
}
