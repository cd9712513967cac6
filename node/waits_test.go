package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/node/web"
)

// A wait that only the agent knows shows wherever its command does. The simulation has those that a node works out.
func TestEveryWaitOfAnAgentShowsWithItsCommand(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	require.Nil(t, a.reports("p1", "r1:a1", api.StateRunning))
	read := func(path string, into any) {
		require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, path, nil, into))
	}
	for _, code := range waits.Codes() {
		want := waits.Because(code, "because of "+string(code))
		time.Sleep(pollPause)
		a.poll(api.PollRequest{Held: []string{"r1:a1"}, Progress: []api.Progress{{CommandID: "r1:a1", Phase: api.PhaseQueued, Waiting: want.Reason, Code: code}}})
		if (waits.IsCalendar(code) && code != waits.OwnWindow) || waits.IsVerdict(code) {
			want = waits.For(waits.NextPoll) // the node knows that it is over
		}
		var listed web.Page[api.Command]
		var agent api.Agent
		var rollout api.Rollout
		read("/v1/commands", &listed)
		read("/v1/agents/a1", &agent)
		read("/v1/rollouts/r1", &rollout)
		for _, got := range []*api.Wait{listed.Items[0].Wait, r.show("r1:a1").Wait, agent.Commands[0].Wait, rollout.Wait} {
			require.Equal(t, &want, got)
		}
		require.Contains(t, rollout.Waiting, want.Reason)
	}
}

func TestRolloutSaysWhenANodeSetsThePace(t *testing.T) {
	t.Parallel()
	r := start(t)
	agents := []string{"a1", "a2", "a3"}
	for _, id := range agents {
		r.member(id).poll(api.PollRequest{})
	}
	r.order("r1", api.Plan{}, agents...)
	afterHoldingBack := func(id string) (rollout api.Rollout) {
		seen := *r.node.presence.Last(id)
		seen.LastPoll, seen.Waiting = time.Now(), []api.Waiting{waits.Of("r1:"+id, waits.For(waits.Busy))}
		r.node.presence.Put(&seen)
		require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/rollouts/r1", nil, &rollout))
		return rollout
	}
	require.Contains(t, afterHoldingBack("a1").Waiting, "for some, a node is busy and sets the pace")
	require.Equal(t, waits.Busy, afterHoldingBack("a2").Wait.Code)
}
