//go:build linux

package e2e

import (
	"encoding/json"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/netlab"
)

// TestHerds: after a restart of the node, and after one of all agents, every agent polls again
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
	m := newMesh(t)
	n1 := m.foundBy(m.node("n1", "eu", "--mesh-listen", freeAddr(t)))
	m.run("settings", "set", "poll.idle="+run.interval.String(), "enrol.budget=5000")
	f := m.fleet(run, n1, "--enrol-rate", "1000")
	f.enrolled()
	f.allPoll(f.line().End)

	n1.kill()
	began := time.Now()
	require.NoError(t, os.Remove(m.path("n1", "runtime.json")))
	n1.start()
	m.eventually("the node listens", func() bool { return readJSON(m.path("n1", "runtime.json"), &n1.runtime) == nil })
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
	for all.OldestPoll.Before(since) {
		require.Less(f.t, time.Since(since), patience, "all agents poll")
		all.add(f.line())
	}
	return all
}

func (w *fleetWindow) requireCalm(t *testing.T, herd string, began time.Time) {
	t.Helper()
	w.log(t, herd)
	failed := w.Paced
	for _, n := range w.Errors {
		failed += n
	}
	leaveRow(t, herd+": time until all have polled", w.End.Sub(began).Seconds(), "s", "≤ 120")
	leaveRow(t, "polls in the busiest second", float64(w.Busiest), "", "")
	leaveRow(t, "poll, worst second, p99", w.P99, "ms", "")
	leaveRow(t, "full handshakes", float64(w.Handshook-w.Resumed), "", "")
	leaveRow(t, "errors and refusals", float64(failed), "", "0")
	require.Zero(t, failed)
}

// TestSnapshotCrossesThinLink: a new node gets the state of 100,000 agents over 2 Mbit/s, and the
// cluster keeps its leader.
func TestSnapshotCrossesThinLink(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != thinLink {
		t.Skip("go run ./bench -only snapshot measures it")
	}
	lab, err := netlab.New()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	wan, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	centre, err := wan.Host(netlab.Link{})
	require.NoError(t, err)
	ship, err := wan.Host(netlab.Link{Up: 2_000_000, Down: 2_000_000})
	require.NoError(t, err)

	m := newMesh(t)
	m.host, m.operator = centre, centre
	n1 := m.foundBy(m.node("n1", "eu", "--mesh-listen", "0.0.0.0:7001", "--mesh-advertise", centre.IP+":7001"))
	m.run("settings", "set", "poll.budget=5000", "enrol.budget=5000")
	f := m.fleet(fleetRun{agents: 100_000, interval: time.Minute}, n1, "--node", "127.0.0.1:7001")
	f.enrolled()
	f.stop()

	join := func(i int, on *netlab.Host) {
		m.host = on
		m.node("n"+strconv.Itoa(i), "eu", "--mesh-listen", on.IP+":"+strconv.Itoa(7000+i),
			"--debug", "--join", centre.IP+":7001", "--token", m.run("token", "create", "--kind", "node"))
	}
	join(2, centre)
	join(3, centre)
	m.eventually("three nodes vote", func() bool { return m.healthOf("n1").Voters == 3 })
	before, began := m.healthOf("n1"), time.Now()
	join(4, ship)
	require.Eventually(t, func() bool { return m.healthOf("n4").AppliedIndex >= before.AppliedIndex }, 10*time.Minute, 2*time.Second)

	received, _, err := ship.Counters()
	require.NoError(t, err)
	elections := m.healthOf("n1").Term - before.Term
	leaveRow(t, "time until it has the state", time.Since(began).Seconds(), "s", "")
	leaveRow(t, "received", float64(received)/(1<<20), "MiB", "")
	leaveRow(t, "elections", float64(elections), "", "0")
	require.Zero(t, elections)
	require.Contains(t, m.log("n4"), "Installed remote snapshot")
}

// healthOf returns what a node says about itself, or nothing if it does not answer.
func (m *mesh) healthOf(id string) api.Health {
	var all []api.Health
	out, _, _ := m.try("health", "--json") // problems cause an exit code
	_ = json.Unmarshal([]byte(out), &all)
	for _, h := range all {
		if h.Node == id {
			return h
		}
	}
	return api.Health{}
}
