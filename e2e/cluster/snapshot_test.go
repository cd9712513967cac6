package cluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestSnapshotBringsAClusterBack: a snapshot saved from a follower is restored
// on one node after all were stopped. What came later is undone, agents go on,
// nodes with their old data stay out, and new ones come in.
func TestSnapshotBringsAClusterBack(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	procs := m.Cluster()
	m.Agent("a1", "eu", procs["n1"])
	m.Publish("1.0.0", harness.Random(1, 1<<20))
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "1.0.0", "--to", "all"), "a1").State)
	m.Run("settings", "set", "poll.failing=500ms")

	file := m.Path("redflag.snapshot")
	var saved struct {
		Node     string `json:"node"`
		Index    uint64 `json:"index"`
		Epoch    uint64 `json:"epoch"`
		Verified bool   `json:"checksum_verified"`
		Kinds    []struct {
			Kind string
			Rows int
		}
	}
	m.Eventually("the follower has all", func() bool {
		return strings.Contains(m.Run("settings", "--server", procs["n2"].Runtime.API), "500ms*")
	})
	m.RunJSON(&saved, "snapshot", "save", file, "--server", procs["n2"].Runtime.API)
	require.Equal(t, "n2", saved.Node)
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm(), "token hashes are in it")
	leftover, err := filepath.Glob(m.Path(".redflag*"))
	require.NoError(t, err)
	require.Empty(t, leftover)
	m.RunJSON(&saved, "snapshot", "inspect", file)
	require.True(t, saved.Verified)
	require.Zero(t, saved.Epoch)
	counts := map[string]int{}
	for _, k := range saved.Kinds {
		counts[k.Kind] = k.Rows
	}
	require.Equal(t, []int{3, 1, 1, 1}, []int{counts["nodes"], counts["agents"], counts["artifacts"], counts["rollouts"]})

	m.Run("settings", "set", "poll.failing=9s") // a change that the restore must undo
	m.Agent("a2", "eu", procs["n1"], "--label", "site=berlin")
	a3 := m.Agent("a3", "eu", procs["n1"])
	m.AwaitIdle(3)
	restore := []string{"snapshot", "restore", file, "--data-dir", m.Path("n1"), "--yes"}
	_, errOut, err := m.Try(restore...)
	require.Error(t, err)
	require.Contains(t, errOut, "a node runs on")
	procs["n1"].Stop()
	_, errOut, err = m.Try(restore...)
	require.Error(t, err)
	require.Contains(t, errOut, procs["n2"].Runtime.Mesh, "the others still run")
	_, errOut, err = m.Try("node", "recover", "--data-dir", m.Path("n1"), "--yes")
	require.Error(t, err)
	require.Contains(t, errOut, procs["n2"].Runtime.Mesh, "the majority is not lost")
	procs["n2"].Stop()
	procs["n3"].Stop()

	refusesDamaged(m, file, m.Path("n1"))
	m.Run(restore...)
	kept, err := filepath.Glob(m.Path("n1", "cluster.before-*"))
	require.NoError(t, err)
	require.Len(t, kept, 1, "what was there is moved aside")

	procs["n1"].Start()
	m.Eventually("n1 leads alone", func() bool {
		out, _, err := m.Try("nodes", "--json")
		return err == nil && strings.Contains(out, `"leader": true`)
	})
	require.Contains(t, m.Run("settings"), "500ms*", "what came later is undone")
	require.Contains(t, m.Run("audit"), "snapshot restored")
	m.Eventually("the later agent polls in vain", func() bool { return strings.Contains(m.Run("agents", "admit"), "site=berlin") })
	m.Run("agents", "admit", "a2")
	a3.Stop()
	m.Agent("a3", "eu", procs["n1"]) // with a new token
	m.Retry("it is enrolled again", "agents", "show", "a3")
	require.Contains(t, m.Run("agents", "admit"), "no machine is waiting to be admitted")
	m.Publish("2.0.0", harness.Random(2, 1<<20))
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "2.0.0", "--to", "label:site=berlin"), "a2").State)
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "2.0.0", "--to", "all"), "a1").State, "the agent goes on")
	require.Equal(t, string(harness.Random(2, 1<<20)), m.Installed("a1"))
	m.RunJSON(&saved, "snapshot", "save", m.Path("later.snapshot"))
	require.EqualValues(t, 1, saved.Epoch)

	_, errOut, err = m.Try("nodes", "remove", "n1", "--stolen")
	require.Error(t, err)
	require.Contains(t, errOut, "the only one")
	require.Contains(t, m.Run("nodes", "remove", "n3", "--stolen"), "the CA and all certificates are new", "the restore has brought back its keys")

	procs["n2"].Start() // with its old data: its key is revoked
	token := m.Run("token", "create", "--kind", "node")
	m.Node("n4", "ap", "--join", procs["n1"].Runtime.Mesh, "--token", token)
	m.Eventually("a new node votes", func() bool { return m.Voters(procs["n1"]) == 2 })
	require.False(t, slices.ContainsFunc(m.Nodes(procs["n1"]), func(n harness.NodeView) bool { return n.ID == "n2" }))
}

// refusesDamaged: a file that is not whole changes nothing.
func refusesDamaged(m *harness.Mesh, file, dataDir string) {
	m.T.Helper()
	whole, err := os.ReadFile(file)
	require.NoError(m.T, err)
	flipped := slices.Clone(whole)
	flipped[len(flipped)/2] ^= 1
	before := listing(m.T, dataDir)
	for name, content := range map[string][]byte{"flipped": flipped, "truncated": whole[:len(whole)-7], "empty": nil} {
		bad := m.Path(name)
		require.NoError(m.T, os.WriteFile(bad, content, 0o600))
		for _, args := range [][]string{{"inspect", bad}, {"restore", bad, "--data-dir", dataDir, "--yes"}} {
			_, errOut, err := m.Try(append([]string{"snapshot"}, args...)...)
			require.Error(m.T, err, name)
			require.Contains(m.T, errOut, "not a complete snapshot", name)
			require.Contains(m.T, errOut, "nothing was changed", name)
		}
	}
	require.Equal(m.T, before, listing(m.T, dataDir))
}

// listing returns the names in a directory.
func listing(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	b, err := json.Marshal(names)
	require.NoError(t, err)
	return string(b)
}
