//go:build unix

package consensus_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/bench/row"
	"redflag/consensus/consensustest"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// prepare creates agents and an artifact, so that the test can create rollouts and
// find them again.
func prepare(p *consensustest.Processes, agents ...string) {
	meta := func(name string) state.Metadata { return state.Metadata{Version: 1, Bytes: []byte(name)} }
	hash := fmt.Sprintf("%064x", 1)
	p.Must(consensustest.Request{Token: &state.CreateToken{
		Token: api.Token{ID: "t1", Kind: api.TokenAgent, Seats: 100}, SecretHash: make([]byte, 32), TTL: 24 * time.Hour,
	}})
	for _, agent := range agents {
		p.Must(consensustest.Request{Enrol: &state.EnrolAgent{
			Agent: api.Agent{ID: agent, Region: "eu", KeyID: hash}, TokenID: "t1", TokenSecretHash: make([]byte, 32),
		}})
	}
	p.Must(consensustest.Request{Publish: &state.PublishArtifact{
		Artifact: api.Artifact{Name: "app", Version: "1.0.0", Length: 1, SHA256: hash, OriginNode: "n0"},
		Targets:  meta("targets"), Snapshot: meta("snapshot"), Timestamp: meta("timestamp"),
	}})
}

func rolloutRequest(id, agent string) *state.CreateRollout {
	return &state.CreateRollout{
		ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: api.Selector{Agents: []string{agent}},
	}
}

// writers write through all nodes until stopped, and record which writes were
// acknowledged and when.
type writers struct {
	mu    sync.Mutex
	acked []string
	first time.Duration // from the last mark to the first write that started and was acknowledged after it
	mark  time.Time
}

// raceBacklog is the number of writes that a writer makes without a node, under the race detector, before it waits
// for that node. In such a build Pebble records a stack trace for each read, so a node loads a rollout about as
// slowly as the others create one. Without a bound, each restart would take longer than the last by a factor.
const raceBacklog = 16

// awaitAnswer returns once a node has opened its state. The node has yet to catch up, and does so under load.
func awaitAnswer(ctx context.Context, p *consensustest.Processes, node int) {
	for p.Runs(node) && backoff.Sleep(ctx, 20*time.Millisecond) {
		if _, err := p.Call(ctx, node, consensustest.Request{}); err == nil {
			return
		}
	}
}

func (w *writers) run(ctx context.Context, p *consensustest.Processes, client, nodes int) {
	written := 0
	lastSeen := make([]int, nodes) // the value of written when each node last answered
	for n := 0; ctx.Err() == nil; n++ {
		select {
		case <-time.After(2 * time.Millisecond): // enough load, but not so much that only the disk is measured
		case <-ctx.Done():
		}
		node := (client + n) % nodes
		if !p.Runs(node) {
			continue
		}
		if tier.Race && written-lastSeen[node] >= raceBacklog {
			awaitAnswer(ctx, p, node)
		}
		id := fmt.Sprintf("w%d-%d", client, n)
		began := time.Now()
		resp, err := p.Call(ctx, node, consensustest.Request{Rollout: rolloutRequest(id, "a1")})
		if err != nil {
			continue
		}
		lastSeen[node] = written
		if resp.Error != nil || resp.Result.Err() != nil {
			continue
		}
		written++
		w.mu.Lock()
		w.acked = append(w.acked, id)
		if began.After(w.mark) && w.first == 0 {
			w.first = time.Since(w.mark)
		}
		w.mu.Unlock()
	}
}

// after marks the moment, calls do, and returns how long it took from the mark
// until a write that started later was acknowledged.
func (w *writers) after(t *testing.T, do func()) time.Duration {
	t.Helper()
	w.mu.Lock()
	w.mark, w.first = time.Now(), 0
	w.mu.Unlock()
	do()
	require.Eventually(t, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.first != 0
	}, testwait.Patience, time.Millisecond, "nothing is committed any more")
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.first
}

// TestFailover repeatedly kills the leader's process under load. No acknowledged
// write may be lost, and writes must resume. The time until they resume means little on a busy
// machine, or with the race detector, so make bench measures it.
func TestFailover(t *testing.T) {
	tier.CI(t, "kills processes under load")
	measuring := (tier.Long() && !tier.Race) || row.Recording()
	if !measuring {
		failOver(t, 3, false)
		return
	}
	acked, median, most := failOver(t, 20, false)
	require.NoError(t, row.Add("writes acknowledged meanwhile, each found again", float64(acked), "", ""))
	require.NoError(t, row.Check("time to the next committed write, in election timeouts, median", median, "", "≤ 2"))
	require.NoError(t, row.Add("the same, at most", most, "", ""))
}

// Only the timeout detects the dead leader, as after a loss of power.
func TestFailoverByTimeout(t *testing.T) {
	tier.Release(t, "waits for ten elections")
	failOver(t, 10, true)
}

// failOver kills leaders. It returns the number of acknowledged writes, and the median and maximum time
// until the next write, measured in election timeouts.
func failOver(t *testing.T, kills int, byTimeout bool) (acked int, median, most float64) {
	t.Helper()
	const nodes, clients, timeout = 3, 8, time.Second
	p := consensustest.StartProcesses(t, consensustest.Options{Nodes: nodes, Timeout: timeout, NoHint: byTimeout})
	prepare(p, "a1")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	w := &writers{}
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() { w.run(ctx, p, i, nodes) })
	}
	var ratios []float64
	for range kills {
		leader := p.WaitLeader()
		took := w.after(t, func() { p.Kill(leader) })
		t.Logf("%s: leader n%d killed, next write after %s", time.Now().Format("15:04:05.000"), leader, took)
		ratios = append(ratios, took.Seconds()/timeout.Seconds())
		p.Start(leader)
		p.WaitConverged()
	}
	stop()
	wg.Wait()
	requireAcknowledged(t, p, w.acked, nodes)

	slices.Sort(ratios)
	median = (ratios[(kills-1)/2] + ratios[kills/2]) / 2
	t.Logf("%d kills of the leader under load, %d writes acknowledged, 0 lost", kills, len(w.acked))
	t.Logf("time to the next committed write, in election timeouts: min %.2f, median %.2f, max %.2f; all %.2f",
		ratios[0], median, ratios[kills-1], ratios)
	return len(w.acked), median, ratios[kills-1]
}

// requireAcknowledged checks that every node has every acknowledged write.
func requireAcknowledged(t *testing.T, p *consensustest.Processes, acked []string, nodes int) {
	t.Helper()
	p.WaitConverged()
	require.NotEmpty(t, acked)
	for node := range nodes {
		for ids := range slices.Chunk(acked, 500) {
			var commands []string
			for _, id := range ids {
				commands = append(commands, api.CommandID(id, "a1"))
			}
			resp, err := p.Call(t.Context(), node, consensustest.Request{Commands: commands})
			require.NoError(t, err)
			for i, c := range resp.Commands {
				require.Equal(t, commands[i], c.ID, "node %d lost an acknowledged write", node)
			}
		}
	}
}
