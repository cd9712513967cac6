package node

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/protocol"
)

// BenchmarkPoll measures the polls of 64 agents over connections that are kept, with both ends in
// this process. An operation is one poll of each agent, or a rollout to all of them, for which each
// polls three times.
func BenchmarkPoll(b *testing.B) {
	r := startWith(b, func(c *Config) { // log lines are part of what a poll costs
		c.LogOutput = telemetry.NewOutput(io.Discard)
		c.Logger = telemetry.NewLogger("node", c.LogOutput, false)
	})
	r.set(map[api.SettingKey]string{api.SettingPollBudget: "100000"})
	members := make([]*member, 64)
	ids := make([]string, len(members))
	for i := range members {
		ids[i] = fmt.Sprintf("a%d", i)
		members[i] = r.member(ids[i])
	}
	all := func(b *testing.B, request func(agent string) api.PollRequest) {
		b.Helper()
		var group errgroup.Group
		for _, m := range members {
			group.Go(func() error {
				return m.client.Do(b.Context(), http.MethodPost, "/v1/agents/"+m.id+"/poll", request(m.id), &api.PollResponse{})
			})
		}
		require.NoError(b, group.Wait())
	}
	b.Run("idle", func(b *testing.B) {
		for b.Loop() {
			all(b, func(string) api.PollRequest { return api.PollRequest{Protocol: protocol.Current} })
		}
	})
	b.Run("rollout", func(b *testing.B) {
		for b.Loop() {
			id := fmt.Sprintf("r%d", time.Now().UnixNano())
			r.order(id, api.Plan{}, ids...)
			all(b, func(string) api.PollRequest { return api.PollRequest{Protocol: protocol.Current} })
			for _, s := range []api.State{api.StateRunning, api.StateSucceeded} {
				all(b, func(agent string) api.PollRequest {
					return api.PollRequest{Protocol: protocol.Current, Reports: []api.Report{{ID: string(s), CommandID: api.CommandID(id, agent), State: s, At: time.Now()}}}
				})
			}
			done, _ := r.node.replica.State().Rollout(id)
			require.Equal(b, api.RolloutDone, done.State)
		}
	})
}
