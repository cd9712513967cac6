package harness

import (
	"path/filepath"
	"testing"
	"time"

	"redflag/internal/testing/testport"
)

// Mesh is a cluster of processes under one directory.
type Mesh struct {
	T     *testing.T
	Bin   string
	Dir   string
	First *Proc
	// AgentBin is the redflag of the next private root; empty for Bin.
	AgentBin string
	// Host is where the next process starts, and Operator where the CLI runs;
	// nil is this machine's own network.
	Host, Operator Runner
	// Env is added to the environment of processes and of the CLI.
	Env []string
	// CommandTime is how long a command of the CLI may take; 0 for testwait.Patience.
	CommandTime time.Duration
	// lasts makes processes live until all tests have run.
	lasts bool
}

// NewMesh returns a mesh that has no processes yet. It keeps the test out of make test.
func NewMesh(t *testing.T) *Mesh {
	t.Helper()
	return &Mesh{T: t, Bin: Binary(t), Dir: t.TempDir()}
}

// NewQuickMesh is NewMesh for the one test with processes that make test runs.
func NewQuickMesh(t *testing.T) *Mesh {
	t.Helper()
	return &Mesh{T: t, Bin: binaryPath(t), Dir: t.TempDir()}
}

// Path returns a path in the directory of the mesh. Each process has its data in the directory of its ID.
func (m *Mesh) Path(elem ...string) string { return filepath.Join(append([]string{m.Dir}, elem...)...) }

// Found bootstraps a cluster: it starts the first node, creates the keys and shortens the waits.
func (m *Mesh) Found() *Proc {
	m.T.Helper()
	return m.FoundBy(m.Node("n1", "eu"))
}

// FoundBy is like Found for a first node that the caller has started.
func (m *Mesh) FoundBy(first *Proc) *Proc {
	m.T.Helper()
	m.First = first
	m.Retry("the first node founds a cluster", "keys", "init")
	shorten := []string{
		"settings", "set", "poll.idle=1s", "poll.pending=300ms", "poll.downloading=300ms", "poll.failing=300ms", "poll.installing=300ms",
		"poll.degraded=1s", "cluster.promote_after=1s",
	}
	if _, _, err := m.Try(append(shorten, "rollout.soak=0s")...); err != nil { // the released versions lack that setting
		m.Run(shorten...)
	}
	return m.First
}

// Node starts a node, and waits until it listens. After a restart it has the same addresses.
func (m *Mesh) Node(id, region string, extra ...string) *Proc {
	m.T.Helper()
	args := append([]string{
		"node", "--id", id, "--region", region, "--data-dir", m.Path(id),
		"--mesh-listen", testport.Addr(m.T), "--api-listen", testport.Addr(m.T),
	}, extra...)
	p := m.Start(id, args...)
	m.Eventually("node "+id+" starts", func() bool { return ReadJSON(m.Path(id, "runtime.json"), &p.Runtime) == nil })
	return p
}
