package transfer

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/p2p/infodict"
)

// badPiece is what an agent logs when a piece is not what was signed.
const badPiece = "piece failed its hash"

// corrupt flips one bit in every piece of the copy of good that id serves.
func corrupt(m *harness.Mesh, id string, good []byte) {
	m.T.Helper()
	files, err := filepath.Glob(m.Path(id, "swarm", "*", "data"))
	require.NoError(m.T, err)
	for _, file := range files {
		b, err := os.ReadFile(file)
		require.NoError(m.T, err)
		if !bytes.Equal(b, good) {
			continue
		}
		for i := 0; i < len(b); i += int(infodict.PieceLengthFor(int64(len(b)))) {
			b[i] ^= 1
		}
		require.NoError(m.T, os.WriteFile(file, b, 0o600))
		return
	}
	m.T.Fatalf("%s serves no such payload", id)
}

// TestPeerTampersWithPayload: a peer that serves changed bytes is found out by
// the piece hash and the right bytes come from elsewhere; when nobody has the
// right bytes, nothing is installed and the old version stays.
func TestPeerTampersWithPayload(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("liar", "eu", n1)
	victim := m.Agent("victim", "eu", n1)
	m.AwaitIdle(2)

	good := harness.Random(2, 3<<20)
	m.Run("settings", "set", "node.upload_limit=8mbit") // so that the node cannot send everything before a peer is asked
	m.Publish("1.0.0", harness.Random(1, 300<<10))
	m.RollOut("--version", "1.0.0", "--to", "all")
	m.Publish("2.0.0", good)
	m.RollOut("--version", "2.0.0", "--to", "agent:liar")
	corrupt(m, "liar", good)

	r := m.RollOut("--version", "2.0.0", "--to", "agent:victim")
	require.Equal(t, 1, r.Counts["succeeded"])
	require.Equal(t, string(good), m.Installed("victim"))
	require.Contains(t, m.Log("victim"), badPiece)

	// Now the node's own copy of a third version is bad as well.
	before := strings.Count(m.Log("victim"), badPiece)
	next := harness.Random(3, 1<<20)
	m.Publish("3.0.0", next)
	corrupt(m, "n1", next)
	var stuck harness.Rollout
	m.RunJSON(&stuck, "rollout", "create", "app", "--version", "3.0.0", "--to", "agent:victim")
	m.Eventually("the victim refuses a piece of the node's", func() bool {
		return strings.Count(m.Log("victim"), badPiece) > before
	})
	require.Equal(t, string(good), m.Installed("victim"), "the old version runs on")
	require.NotEqual(t, "succeeded", m.CommandOf(stuck, "victim").State)
	require.Zero(t, victim.Stop(), "an agent in the middle of a download stops cleanly")
}
