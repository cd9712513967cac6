package upgrade

import (
	"crypto/sha256"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/testwait"
)

// recoverFirstNode migrates a cluster of several nodes as its refusal says, starts the first node, and removes the others.
// It returns what the recovery has printed.
func (r released) recoverFirstNode() (printed string) {
	r.T.Helper()
	printed = r.Run("node", "recover", "--data-dir", r.Path(r.nodes[0].id), "--yes")
	require.Contains(r.T, printed, "the database was migrated")
	r.startNode(r.nodes[0])
	r.removeOtherNodes()
	return printed
}

func (r released) removeOtherNodes() {
	r.T.Helper()
	for _, n := range r.nodes[1:] {
		r.Retry(n.id+" is removed", "nodes", "remove", n.id)
	}
}

// testSeveralNodes follows the messages of a cluster whose data is too old, until all of its nodes serve again.
func testSeveralNodes(t *testing.T, r released) {
	t.Helper()
	for _, n := range r.nodes {
		before := hashFiles(t, r.Path(n.id))
		refusal := r.refusalOf(r.startNode(n))
		for _, advice := range []string{"redflag node recover", "first upgrade all nodes to 1.2.0", "redflag nodes remove " + n.id} {
			require.Contains(t, refusal, advice)
		}
		require.Equal(t, before, hashFiles(t, r.Path(n.id)))
	}
	original := hashFiles(t, r.Path("eu1", "cluster", "log"))
	printed := r.recoverFirstNode()
	require.Contains(t, printed, "excluded   us1")
	require.Contains(t, printed, "move only the directories cluster and identity")
	require.Equal(t, original, hashFiles(t, filepath.Join(r.keptState(), "log")))

	token := r.Run("token", "create", "--kind", "node", "--seats", "2")
	kept := map[string]os.FileInfo{}
	for _, n := range r.nodes[1:] {
		for _, dir := range []string{"cluster", "identity"} {
			require.NoError(t, os.Rename(r.Path(n.id, dir), r.Path(n.id+"-"+dir)))
		}
		for _, pattern := range []string{"swarm/*/data", "archive/*.db"} {
			for _, file := range harness.Must(filepath.Glob(r.Path(n.id, pattern))) {
				kept[file] = harness.Must(os.Stat(file))
			}
		}
		r.startNode(n, "--join", r.nodes[0].mesh, "--token", token)
	}
	r.awaitNodes()
	r.openAgents()
	r.checkInstall()
	r.checkEqualStates()
	require.NotEmpty(t, kept)
	for file, before := range kept {
		require.True(t, os.SameFile(before, harness.Must(os.Stat(file))), file)
	}
}

// testOnlyNode starts the only node of a cluster whose data is too old, with a crash in each step of its migration.
func testOnlyNode(t *testing.T, r released) {
	t.Helper()
	r.leaveAlone()
	dir, unfinished := r.Path("eu1", "cluster"), r.Path("eu1", "cluster.copy")
	original := hashFiles(t, filepath.Join(dir, "log"))
	require.NoError(t, os.CopyFS(filepath.Join(unfinished, "log"), os.DirFS(filepath.Join(dir, "log")))) // a crash while copying
	stale := r.Path("eu1", "before-upgrade.snapshot")
	require.NoError(t, os.WriteFile(stale, nil, 0o600))
	node := r.startNode(r.nodes[0])
	r.removeOtherNodes()
	require.NoFileExists(t, stale)
	require.FileExists(t, filepath.Join(r.keptState(), filepath.Base(stale)))
	require.Contains(t, r.Log("eu1"), "entries were only in the log")
	require.Equal(t, original, hashFiles(t, filepath.Join(r.keptState(), "log")))

	node.Kill()
	require.NoError(t, os.Rename(dir, unfinished)) // a crash between the two renames
	r.nodes = r.nodes[:1]
	r.startNodes()
	r.keptState() // it has migrated only once
	r.checkListings(beforeAgents)
	r.openAgents()
	r.checkInstall()
}

// leaveAlone makes the first node the only one in Raft's configuration, because no release has a recording of a single node.
func (r released) leaveAlone() {
	n := r.nodes[0]
	log, err := raftwal.Open(r.Path(n.id, "cluster", "log"), raftwal.WithSegmentSize(16<<20))
	require.NoError(r.T, err)
	var last raft.Log
	require.NoError(r.T, log.GetLog(harness.Must(log.LastIndex()), &last))
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.mesh)}}}
	require.NoError(r.T, log.StoreLog(&raft.Log{Index: last.Index + 1, Term: last.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}))
	require.NoError(r.T, log.Close())
}

// keptState returns the one directory in which the first node has kept its original state.
func (r released) keptState() string {
	kept := harness.Must(filepath.Glob(r.Path("eu1", "cluster.before-*")))
	require.Len(r.T, kept, 1)
	return kept[0]
}

// refusalOf waits until a node has ended with an error, and returns its log as one line.
func (r released) refusalOf(node *harness.Proc) string {
	r.T.Helper()
	select {
	case <-node.Done:
	case <-time.After(testwait.Patience):
		require.FailNow(r.T, node.ID+" runs")
	}
	require.NotZero(r.T, node.Cmd.ProcessState.ExitCode())
	return strings.Join(strings.Fields(r.Log(node.ID)), " ")
}

// hashFiles returns the hash of each file below a directory that is not empty, by its relative path.
func hashFiles(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		if len(content) > 0 {
			sums[name] = sha256.Sum256(content)
		}
		return err
	}))
	return sums
}
