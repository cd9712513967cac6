package state

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// crowd returns a machine on real files, with n agents in four regions.
func crowd(b *testing.B, n int) *rig {
	b.Helper()
	m, err := Open(b.TempDir())
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, m.Close()) })
	r := &rig{TB: b, Machine: m, now: epoch}
	r.must(token("t1", api.TokenAgent, 100_000, nil), artifact("app", "1.0.0", 1))
	for i := range n {
		r.must(enrol(agentName(i), fmt.Sprintf("region-%d", i%4), "t1", map[string]string{"role": "kiosk"}))
	}
	r.must(firstNode, announce("n1", Level))
	return r
}

func agentName(i int) string { return fmt.Sprintf("agent-%06d", i) }

// BenchmarkReports applies entries of 256 records. ns/op is per record.
func BenchmarkReports(b *testing.B) {
	const batch = 256
	r := crowd(b, batch)
	b.ResetTimer()
	for n := 0; n < b.N; n += 2 * batch {
		id := fmt.Sprintf("r%d", n)
		b.StopTimer()
		r.must(rollout(id, api.Selector{All: true}))
		for i := range batch {
			r.must(lease(agentName(i), api.CommandID(id, agentName(i))))
		}
		b.StartTimer()
		for _, s := range []api.State{api.StateRunning, api.StateSucceeded} {
			var e Reports
			for i := range batch {
				agent := agentName(i)
				e.Agents = append(e.Agents, AgentReports{AgentID: agent, Reports: []api.Report{says(string(s), api.CommandID(id, agent), s)}})
			}
			r.must(e)
		}
	}
}

// BenchmarkRollout100k creates a rollout to 100,000 agents, lets each of them poll,
// and writes a snapshot.
func BenchmarkRollout100k(b *testing.B) {
	const agents = 100_000
	r := crowd(b, agents)
	b.Run("create", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			r.must(rollout(fmt.Sprintf("r%d-%d", b.N, i), api.Selector{All: true}))
		}
	})
	for _, ro := range r.Rollouts()[1:] {
		r.must(CancelRollout{ro.ID})
	}
	b.Run("poll", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			require.Len(b, r.Pending(agentName(i%agents), nil, 0), 1)
		}
	})
	b.Run("snapshot", func(b *testing.B) {
		for b.Loop() {
			s, err := r.Snapshot()
			require.NoError(b, err)
			require.NoError(b, s.Write(io.Discard))
			require.NoError(b, s.Close())
		}
	})
	b.Run("reopen", func(b *testing.B) {
		for b.Loop() {
			_, err := loadIndex(r.db)
			require.NoError(b, err)
		}
	})
}

// BenchmarkCommand reads a command of a rollout that 10,000 agents have joined one by one. A node
// does so for each command that it leases.
func BenchmarkCommand(b *testing.B) {
	const agents = 10_000
	r := held(b, 1)
	r.must(token("t2", api.TokenAgent, agents, nil), rollout("r1", api.Selector{All: true}))
	r.finishes("r1", 0, api.StateSucceeded, "")
	for i := 1; i < agents; i++ {
		r.must(enrol(agentName(i), "eu", "t2", nil), FollowUp{AgentID: agentName(i), Artifact: "app"})
	}
	for i := 0; b.Loop(); i++ {
		id := api.CommandID("r1.1", agentName(1+i%(agents-1)))
		if _, ok := r.Command(id); !ok {
			b.Fatalf("there is no command %s", id)
		}
	}
}

// BenchmarkReturn leases commands to agents that a rollout to 50,000 has set aside as offline, as
// after an overload. ns/op is per entry of 256 leases.
func BenchmarkReturn(b *testing.B) {
	const agents = 50_000
	r := crowd(b, agents)
	r.must(rollout("r1", api.Selector{All: true}))
	away, err := r.OfflineEntries()
	require.NoError(b, err)
	next := agents
	for b.Loop() {
		if next+MaxBatchRecords > agents {
			r.must(away[0])
			next = 0
		}
		var e Batch
		for range MaxBatchRecords {
			record, err := EncodeRecord(TypeLease, lease(agentName(next), api.CommandID("r1", agentName(next))))
			require.NoError(b, err)
			e.Records = append(e.Records, record)
			next++
		}
		r.must(e)
	}
}

// BenchmarkFailures reports that a version has failed, to a rollout to 50,000 agents of which it
// reaches one after the other. ns/op is per entry of 256 reports.
func BenchmarkFailures(b *testing.B) {
	const agents = 50_000
	r := crowd(b, agents)
	r.must(firstNode, announce("n1", Level))
	id, next := "", agents
	for n := 0; b.Loop(); n++ {
		b.StopTimer()
		if next+MaxBatchRecords > agents {
			id, next = fmt.Sprintf("r%d", n), 0
			r.must(rollout(id, api.Selector{All: true}))
		}
		var e Reports
		for range MaxBatchRecords {
			agent := agentName(next)
			command := api.CommandID(id, agent)
			r.must(lease(agent, command))
			e.Agents = append(e.Agents, AgentReports{AgentID: agent, Reports: []api.Report{says("p1", command, api.StateFailed)}})
			next++
		}
		b.StartTimer()
		r.must(e)
	}
}

// BenchmarkSettings reads the settings of an agent, as each poll does, while 10,000 other agents
// have settings of their own.
func BenchmarkSettings(b *testing.B) {
	const agents = 10_000
	r := crowd(b, agents+1)
	for i := range agents {
		r.must(set("agent:"+agentName(i), "1m"))
	}
	agent, _ := r.Agent(agentName(agents))
	for b.Loop() {
		r.SettingsFor(agent.Target())
	}
}
