package transfer

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
)

// edit changes the installed file of an agent in place, and returns its new content.
func edit(m *harness.Mesh, agent string) string {
	m.T.Helper()
	f, err := os.OpenFile(m.Path(agent, "artifacts", "app", "current", "app.bin"), os.O_WRONLY, 0)
	require.NoError(m.T, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("a local secret"), 1000)
	require.NoError(m.T, err)
	return m.Installed(agent)
}

// An uncompressed file is stored once. An edit of it reaches no neighbour, no delta and no rollback.
func TestEditedFileStaysOnItsMachine(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("owner", "eu", n1)
	m.Agent("neighbour", "eu", n1)
	install := func(version, agent string) (x harness.Transfer) {
		m.RunJSON(&x, "commands", m.RollOut("--version", version, "--to", "agent:"+agent).ID+":"+agent)
		return x
	}
	const size = 8 << 20
	first := harness.Random(1, size)
	m.Publish("1", first)
	install("1", "owner")
	require.Less(t, m.DiskUse("owner"), int64(size*3/2))

	edited := edit(m, "owner")
	install("1", "neighbour")
	require.True(t, m.Has("neighbour", string(first)))
	require.NotContains(t, m.Log("neighbour"), telemetry.MessagePieceCorrupt)

	t.Log("the same version again brings back the signed file, and keeps the edited one beside it")
	require.EqualValues(t, infodict.MinPieceLength, install("1", "owner").Fetched())
	require.True(t, m.Has("owner", string(first)))
	kept := harness.Must(os.ReadFile(m.Path("owner", "artifacts", "app", "versions", "1", "app.bin")))
	require.True(t, bytes.Equal(kept, []byte(edited)))
	require.Empty(t, m.AgentView("owner").Presence.Readiness.Damage, "an edit is no bad disk")

	t.Log("a delta is not applied to an edited file, and its result is stored once too")
	second := slices.Concat(first[:size-100], harness.Random(2, 100))
	m.Publish("2", second)
	edit(m, "owner")
	require.Less(t, install("2", "neighbour").Fetched(), int64(size/8))
	require.Less(t, m.DiskUse("neighbour"), int64(size*5/2))
	update := m.RollOut("--version", "2", "--to", "agent:owner")
	require.True(t, m.Has("owner", string(second)))

	t.Log("a rollback downloads the edited version again")
	m.Finish("rollout", "rollback", update.ID)
	require.True(t, m.Has("owner", string(first)))
}

// A bad disk changes a file, but not its time. The operator is told, and the agent leaves the installed file alone.
func TestInstalledFileGoesBadOnDisk(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	owner := m.Agent("owner", "eu", m.Found())
	m.Publish("1", harness.Random(1, 1<<20))
	m.RollOut("--version", "1", "--to", "all")
	owner.Kill()
	bad := edit(m, "owner")
	stamps := harness.Must(filepath.Glob(m.Path("owner", "swarm", "*", "stamp")))
	require.NoError(t, os.Remove(stamps[0]), "as the agent does when it reads a bad block for a peer")
	owner.Start()
	m.Eventually("the operator is told", func() bool {
		return strings.Contains(m.Run("agents", "show", "owner"), "an installed file is damaged")
	})
	require.True(t, m.Has("owner", bad))
}

// If two versions were one file, an edit of the current one would spoil the rollback.
func TestVersionsWithTheSameContentAreTwoFiles(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	content := harness.Random(1, 1<<20)
	for _, version := range []string{"1", "2"} {
		m.Publish(version, content)
		m.RollOut("--version", version, "--to", "all")
	}
	edit(m, "a1")
	previous := harness.Must(os.ReadFile(m.Path("a1", "artifacts", "app", "versions", "1", "app.bin")))
	require.True(t, bytes.Equal(content, previous))
}
