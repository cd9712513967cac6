//go:build linux

package scale

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testport"
)

// TestHerds: after a restart of the node, and after a restart of all agents, every agent polls again
// without an error.
func TestHerds(t *testing.T) {
	run := fleetRun{agents: 200, interval: 2 * time.Second}
	switch os.Getenv("REDFLAG_FLEET") {
	case herds:
		run = fleetRun{agents: 20_000, interval: time.Minute}
	case "":
		t.Parallel()
	default:
		t.Skip("something else is measured")
	}
	m := harness.NewMesh(t)
	n1 := m.FoundBy(m.Node("n1", "eu", "--mesh-listen", testport.Addr(t)))
	m.Run("settings", "set", "poll.idle="+run.interval.String(), "enrol.budget=5000")
	f := startFleet(m, run, n1, "--enrol-rate", "1000")
	f.enrolled()
	f.allPoll(f.line().End)

	n1.Kill()
	began := time.Now()
	require.NoError(t, os.Remove(m.Path("n1", "runtime.json")))
	n1.Start()
	m.Eventually("the node listens", func() bool { return harness.ReadJSON(m.Path("n1", "runtime.json"), &n1.Runtime) == nil })
	t.Logf("while the node was down: %v", f.until(time.Now()).Errors)
	w := f.allPoll(began)
	w.requireCalm(t, "node restarts", began)
	// An agent drops its ticket if the kill has interrupted its handshake.
	require.LessOrEqual(t, w.Handshook-w.Resumed, run.agents/10, "the node accepts the tickets of its previous process")

	began = time.Now()
	require.NoError(t, f.process.Signal(syscall.SIGHUP))
	w = f.allPoll(began)
	w.requireCalm(t, "agents restart", began)
	require.Greater(t, w.Handshook, w.Resumed, "restarted agents have no tickets")
}

// allPoll adds up the figures until every agent has polled since a moment.
func (f *fleet) allPoll(since time.Time) (all fleetWindow) {
	f.t.Helper()
	// The handshakes of their first polls saturate the node, which may then plan for only 500 polls a second. That
	// sends 100,000 agents away for 200 s on average, and some for half as long again.
	const longestInterval = 300 * time.Second
	for all.OldestPoll.Before(since) {
		require.Less(f.t, time.Since(since), longestInterval+time.Minute, "all agents poll")
		all.add(f.line())
	}
	return all
}

func (w *fleetWindow) requireCalm(t *testing.T, herd string, began time.Time) {
	t.Helper()
	w.log(t, herd)
	require.NoError(t, row.Check(herd+": time until all have polled", w.End.Sub(began).Seconds(), "s", "≤ 120"))
	harness.LeaveRow(t, "polls in the busiest second", float64(w.Busiest), "", "")
	harness.LeaveRow(t, "poll, worst second, p99", w.P99, "ms", "")
	harness.LeaveRow(t, "full handshakes", float64(w.Handshook-w.Resumed), "", "")
	require.NoError(t, row.Check("errors and refusals", float64(w.failed()+w.Paced), "", "0"))
}

// TestSnapshotCrossesThinLink: a new node gets the state of 100,000 agents over 2 Mbit/s, and the
// cluster keeps its leader.
func TestSnapshotCrossesThinLink(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != thinLink {
		t.Skip("make bench measures it")
	}
	lab := harness.NewLab(t)
	wan, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	centre, err := wan.Host(netlab.Link{})
	require.NoError(t, err)
	ship, err := wan.Host(netlab.Link{Up: 2_000_000, Down: 2_000_000})
	require.NoError(t, err)

	m := harness.NewMesh(t)
	m.Host, m.Operator = centre, centre
	n1 := m.FoundBy(m.Node("n1", "eu", "--mesh-listen", "0.0.0.0:7001", "--mesh-advertise", centre.IP+":7001"))
	m.Run("settings", "set", "poll.budget=5000", "enrol.budget=5000")
	f := startFleet(m, fleetRun{agents: 100_000, interval: time.Minute}, n1, "--node", "127.0.0.1:7001")
	t.Logf("enrolled in %.0f s", f.enrolled())
	f.stop()

	join := func(i int, on *netlab.Host) {
		m.Host = on
		m.Node("n"+strconv.Itoa(i), "eu", "--mesh-listen", on.IP+":"+strconv.Itoa(7000+i),
			"--debug", "--join", centre.IP+":7001", "--token", m.Run("token", "create", "--kind", "node"))
	}
	join(2, centre)
	join(3, centre)
	m.Eventually("three nodes vote", func() bool { return m.HealthOf("n1").Voters == 3 })
	m.Eventually("the leader has truncated its log", func() bool { return newestSnapshot(m, "n1") > keptEntries })
	before, began := m.HealthOf("n1"), time.Now()
	join(4, ship)
	require.Eventually(t, func() bool { return m.HealthOf("n4").AppliedIndex >= before.AppliedIndex }, 10*time.Minute, 2*time.Second)

	received, _, err := ship.Counters()
	require.NoError(t, err)
	elections := m.HealthOf("n1").Term - before.Term
	harness.LeaveRow(t, "time until it has the state", time.Since(began).Seconds(), "s", "")
	harness.LeaveRow(t, "received", float64(received)/(1<<20), "MiB", "")
	require.NoError(t, row.Check("elections", float64(elections), "", "0"))
	m.AwaitLog("n4", "Installed remote snapshot")
}

// keptEntries is the number of entries that a snapshot leaves in the log. A new node gets the log instead of a
// snapshot for as long as that is complete.
const keptEntries = 64 << 10

// newestSnapshot returns the index of a node's newest complete snapshot, or 0.
func newestSnapshot(m *harness.Mesh, node string) (index uint64) {
	for _, path := range harness.Must(filepath.Glob(m.Path(node, "cluster", "snapshots", "*[0-9]", "meta.json"))) {
		var meta struct{ Index uint64 }
		if harness.ReadJSON(path, &meta) == nil {
			index = max(index, meta.Index)
		}
	}
	return index
}
