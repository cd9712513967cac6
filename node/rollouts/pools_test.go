package rollouts

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// The leader keeps the last polls while a node does not answer, and does not depend on the clocks
// of other nodes.
func TestLastPolls(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	h := lastPolls{since: start, of: map[string]agentPoll{}}
	theirs := start.Add(-time.Hour) // the clock of the other node is behind
	seen := func(poll time.Time) map[string]*api.Presence {
		return map[string]*api.Presence{"a1": {AgentID: "a1", LastPoll: poll}}
	}
	require.Equal(t, start, h.last("a1"))
	h.note([]string{"a1"}, seen(theirs), start.Add(time.Second))
	require.Equal(t, start.Add(time.Second), h.last("a1"))
	h.note([]string{"a1"}, seen(theirs), start.Add(2*time.Second))
	require.Equal(t, start.Add(time.Second), h.last("a1"), "it is the same poll")
	h.note([]string{"a1"}, nil, start.Add(3*time.Second))
	require.Equal(t, start.Add(time.Second), h.last("a1"), "its node did not answer")
	h.note([]string{"a1"}, seen(theirs.Add(time.Minute)), start.Add(time.Minute))
	require.Equal(t, start.Add(time.Minute), h.last("a1"))
	h.note([]string{"a1"}, seen(theirs.Add(-time.Hour)), start.Add(2*time.Minute))
	require.Equal(t, start.Add(2*time.Minute), h.last("a1"), "the agent polls a node with another clock")
	h.note([]string{"a1"}, seen(start.Add(time.Hour)), start.Add(3*time.Minute))
	h.note([]string{"a1"}, seen(start.Add(time.Hour)), start.Add(4*time.Minute))
	require.Equal(t, start.Add(4*time.Minute), h.last("a1"), "a clock that is ahead must not hide later polls")
	h.note(nil, nil, start.Add(time.Minute))
	require.Empty(t, h.of)
}

// The task would wait for the agent's update, although other members are free.
func TestOldAgentGetsNoTaskOfThePool(t *testing.T) {
	t.Parallel()
	require.Contains(t, unfit(&api.Presence{LastPoll: time.Now(), Protocol: protocol.AllCommands - 1}, time.Hour), "redflag agents update")
	require.Empty(t, unfit(&api.Presence{LastPoll: time.Now(), Protocol: protocol.AllCommands}, time.Hour))
}
