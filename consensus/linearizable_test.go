//go:build unix

package consensus_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/consensustest"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

var (
	faultTime = flag.Duration("faults", 0, "how long TestLinearizable injects faults at least; 0 leaves it to the tier")
	faultSeed = flag.Uint64("fault-seed", 0, "seed of TestLinearizable's faults; 0 draws one")
)

const (
	linNodes   = 3
	linClients = 8
	linAgents  = 4
	linTimeout = 500 * time.Millisecond // for elections
)

// TestLinearizable runs clients against a cluster of real processes while these are
// killed, restarted, paused and partitioned, and leadership is transferred. One
// order of events must explain every response: then no acknowledged write is lost,
// each command reaches one terminal state, and no running command is leased again.
func TestLinearizable(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "ip")
	least := cmp.Or(*faultTime, tier.Size(0, 0, time.Minute))
	seed := *faultSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	p := consensustest.StartProcesses(t, consensustest.Options{Nodes: linNodes, Timeout: linTimeout, Namespaces: true})
	agents := make([]string, linAgents)
	for i := range agents {
		agents[i] = fmt.Sprintf("a%d", i)
	}
	prepare(p, agents...)
	t.Logf("each kind of fault, for at least %s, with -fault-seed=%d", least, seed)

	h := &history{began: time.Now()}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	for client := range linClients {
		wg.Go(func() { h.work(ctx, p, client, rand.New(rand.NewPCG(seed, uint64(client)))) })
	}
	faults := inject(t, p, rand.New(rand.NewPCG(seed, 1<<32)), least)
	require.Eventually(t, func() bool { return h.counts()["done"] > 100 }, testwait.Patience, 50*time.Millisecond, "the cluster did next to nothing")
	stop()
	wg.Wait()
	h.readAll(t, p)

	counts := h.counts()
	t.Logf("faults: %v", faults)
	t.Logf("operations: %v", counts)
	began := time.Now()
	verdict, info := porcupine.CheckOperationsVerbose(commandModel, h.ops, 2*time.Minute)
	t.Logf("history of %d operations on %d commands checked in %s: %s", len(h.ops), len(h.commands), time.Since(began).Round(time.Millisecond), verdict)
	if verdict != porcupine.Ok {
		path := filepath.Join(os.TempDir(), fmt.Sprintf("redflag-history-%d.html", seed))
		require.NoError(t, porcupine.VisualizePath(commandModel, info, path))
		t.Fatalf("no order of events explains what the clients were told (%s): see %s; repeat with -fault-seed=%d", verdict, path, seed)
	}
}

// inject causes one failure of each kind, and then random failures until the duration least has passed. It
// repairs them all, and returns how many of each kind there were.
func inject(t *testing.T, p *consensustest.Processes, r *rand.Rand, least time.Duration) map[string]int {
	t.Helper()
	done := map[string]int{}
	rest := func(lo, hi time.Duration) { time.Sleep(lo + time.Duration(r.Int64N(int64(hi-lo)))) }
	const kinds = 6
	first := r.Perm(kinds)
	for end := time.Now().Add(least); len(first) > 0 || time.Now().Before(end); {
		fault := r.IntN(kinds)
		if len(first) > 0 {
			fault, first = first[0], first[1:]
		}
		node := r.IntN(linNodes)
		if leader := p.Leader(); leader >= 0 && r.IntN(2) == 0 {
			node = leader // the most harmful target
		}
		other := (node + 1 + r.IntN(linNodes-1)) % linNodes
		switch fault {
		case 0:
			done["kill -9"]++
			p.Kill(node)
			rest(0, 3*linTimeout)
			p.Start(node)
		case 1:
			done["kill -9 of a majority"]++
			p.Kill(node)
			p.Kill(other)
			rest(0, 2*linTimeout)
			p.Start(node)
			p.Start(other)
		case 2:
			done["transfer"]++
			ctx, cancel := context.WithTimeout(t.Context(), 2*linTimeout)
			_, _ = p.Call(ctx, node, consensustest.Request{Transfer: true}) // only a leader can
			cancel()
		case 3:
			done["pause"]++
			p.Signal(node, syscall.SIGSTOP)
			rest(linTimeout/2, 4*linTimeout)
			p.Signal(node, syscall.SIGCONT)
		case 4:
			done["partition"]++
			p.Partition(node)
			rest(linTimeout, 5*linTimeout)
			p.Heal()
		case 5:
			done["partition and kill -9"]++
			p.Partition(node)
			rest(0, 3*linTimeout)
			p.Kill(other)
			rest(0, linTimeout)
			p.Heal()
			p.Start(other)
		}
		rest(linTimeout/2, 3*linTimeout)
	}
	return done
}

// history is what the clients requested and which responses they got.
type history struct {
	began time.Time

	mu       sync.Mutex
	ops      []porcupine.Operation
	commands []string // in the order of creation
}

// work creates commands and changes them at random until ctx ends. Several clients
// use the same commands.
func (h *history) work(ctx context.Context, p *consensustest.Processes, client int, r *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		in := h.choose(client, n, r)
		node := r.IntN(linNodes)
		for !p.Runs(node) && ctx.Err() == nil {
			node = r.IntN(linNodes)
			time.Sleep(time.Millisecond)
		}
		h.do(ctx, p, client, node, in, fmt.Sprintf("c%d-%d", client, n))
		time.Sleep(time.Duration(r.IntN(8)) * time.Millisecond)
	}
}

// choose returns a random operation: sometimes a new command, otherwise one of the
// latest, which other clients use as well.
func (h *history) choose(client, n int, r *rand.Rand) opInput {
	h.mu.Lock()
	defer h.mu.Unlock()
	const latest = 12
	if len(h.commands) < latest || r.IntN(6) == 0 {
		id := api.CommandID(fmt.Sprintf("r%d-%d", client, n), fmt.Sprintf("a%d", r.IntN(linAgents)))
		h.commands = append(h.commands, id)
		return opInput{kind: opEnqueue, command: id}
	}
	id := h.commands[len(h.commands)-1-r.IntN(latest)]
	switch r.IntN(8) {
	case 0:
		return opInput{kind: opEnqueue, command: id}
	case 1, 2, 3:
		return opInput{kind: opLease, command: id}
	case 4, 5:
		return opInput{kind: opReport, command: id, state: api.StateRunning}
	case 6:
		return opInput{kind: opReport, command: id, state: api.StateSucceeded}
	}
	return opInput{kind: opReport, command: id, state: api.StateFailed}
}

func (h *history) do(ctx context.Context, p *consensustest.Processes, client, node int, in opInput, reportID string) {
	rollout, agent, _ := api.SplitCommandID(in.command)
	var req consensustest.Request
	switch in.kind {
	case opEnqueue:
		req.Rollout = rolloutRequest(rollout, agent)
	case opLease:
		req.Lease = &state.Lease{AgentID: agent, CommandIDs: []string{in.command}, NodeID: "n1", Duration: 12 * time.Hour}
	case opReport:
		req.Reports = &state.Reports{Agents: []state.AgentReports{{AgentID: agent, Reports: []api.Report{
			{ID: reportID, CommandID: in.command, State: in.state},
		}}}}
	case opRead: // readAll does
	}
	call := time.Since(h.began)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second) // the last calls get their answers too
	defer cancel()
	resp, err := p.Call(ctx, node, req)
	out := opOutput{}
	switch {
	case api.CodeOf(err) == api.CodeUnavailable:
		return // the node was down and nothing was sent
	case err != nil:
		out.unknown = true
	case resp.Error != nil && resp.Error.Code == api.CodeIndeterminate:
		out.unknown = true
	case resp.Error != nil:
		return // the error means that nothing happened
	default:
		out.code = api.CodeOf(resp.Result.Err())
	}
	h.add(client, in, out, call)
}

// forever is the end time of an operation without a response: it may still take
// effect at any later time.
const forever = int64(1) << 62

func (h *history) add(client int, in opInput, out opOutput, call time.Duration) {
	op := porcupine.Operation{ClientId: client, Input: in, Output: out, Call: int64(call), Return: int64(time.Since(h.began))}
	if out.unknown {
		op.Return = forever
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
}

// readAll adds the final state, which must be the same on every node, and agree with the
// acknowledged operations.
func (h *history) readAll(t *testing.T, p *consensustest.Processes) {
	t.Helper()
	p.WaitConverged()
	call := time.Since(h.began)
	var states [linNodes][]api.State
	// The reads are local, and a call without an answer can still commit between two of them.
	for tries := 1; ; tries++ {
		for node := range linNodes {
			states[node] = h.statesOn(t, p, node)
		}
		if !slices.ContainsFunc(states[1:], func(s []api.State) bool { return !slices.Equal(s, states[0]) }) {
			break
		}
		require.Less(t, tries, 3, "the nodes differ: %v", states)
		p.WaitConverged()
	}
	for i, s := range states[0] {
		h.add(linClients, opInput{kind: opRead, command: h.commands[i]}, opOutput{state: s}, call)
	}
}

// statesOn returns the states of all commands on one node.
func (h *history) statesOn(t *testing.T, p *consensustest.Processes, node int) (states []api.State) {
	t.Helper()
	for ids := range slices.Chunk(h.commands, 500) {
		resp, err := p.Call(t.Context(), node, consensustest.Request{Commands: ids})
		require.NoError(t, err)
		for _, c := range resp.Commands {
			states = append(states, c.State)
		}
	}
	return states
}

func (h *history) counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts := map[string]int{}
	for _, op := range h.ops {
		in, out := op.Input.(opInput), op.Output.(opOutput)
		switch {
		case in.kind == opRead:
			counts["read"]++
		case out.unknown:
			counts["unknown"]++
		case out.code == "":
			counts["done"]++
		default:
			counts["refused"]++
		}
	}
	return counts
}
