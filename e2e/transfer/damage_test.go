package transfer

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
)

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

// A copy goes bad on an agent, and another on the only node. Neither sends a bad piece. The agent
// repairs its copy, and the operator reads about both.
func TestPayloadGoesBadOnDisk(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("owner", "eu", n1)
	neighbour := m.Agent("neighbour", "eu", n1)
	m.AwaitIdle(2)

	good := harness.Random(2, 3<<20)
	m.Run("settings", "set", "node.upload_limit=8mbit") // so that the node cannot send everything before a peer is asked
	archive := harness.Tar(t, good)                     // of an archive, the agent keeps a copy of its own
	require.NoError(t, os.WriteFile(m.Path("app.tar"), archive, 0o600))
	m.Run("publish", m.Path("app.tar"), "--name", "app", "--version", "2.0.0", "--type", "archive")
	m.RollOut("--version", "2.0.0", "--to", "agent:owner")
	corrupt(m, "owner", archive)
	m.RollOut("--version", "2.0.0", "--to", "agent:neighbour")
	installed := func() string {
		return string(harness.Must(os.ReadFile(m.Path("neighbour", "artifacts", "app", "current", "bin", "program"))))
	}
	require.Equal(t, string(good), installed())
	m.Eventually("the owner repairs its copy", func() bool {
		return strings.Contains(m.Run("agents", "show", "owner"), "the agent has repaired its copy")
	})
	m.Eventually("an event opens", func() bool {
		out, _, _ := m.Try("events")
		return strings.Contains(out, "gone bad on disk")
	})

	next := harness.Random(3, 1<<20)
	m.Publish("3.0.0", next)
	corrupt(m, "n1", next)
	var r harness.Rollout
	m.RunJSON(&r, "rollout", "create", "app", "--version", "3.0.0", "--to", "agent:neighbour")
	m.Eventually("the node notices", func() bool { return strings.Contains(m.Run("audit"), "payload damaged") })
	require.Equal(t, string(good), installed(), "the old version runs on")
	require.NotEqual(t, "succeeded", m.CommandOf(r, "neighbour").State)
	require.NotContains(t, m.Log("neighbour"), telemetry.MessagePieceCorrupt)
	require.Zero(t, neighbour.Stop(), "an agent in the middle of a download stops cleanly")
}
