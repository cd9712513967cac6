package nodes

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// The log says which node the agent uses and why, once for each change.
func TestChoiceIsLogged(t *testing.T) {
	nearServer, near := testNode(t, "eu1", "eu")
	_, far := testNode(t, "us1", "us")
	var log bytes.Buffer
	m := testClient(t, NewList("eu", nil, []api.NodeAddr{far, near}), nearServer, telemetry.NewLogger("agent", &log, false))
	chosen := func() (lines []map[string]any) {
		defer log.Reset()
		for line := range bytes.Lines(log.Bytes()) {
			var facts map[string]any
			require.NoError(t, json.Unmarshal(line, &facts))
			if facts["@message"] == "node chosen" {
				lines = append(lines, facts)
			}
		}
		return lines
	}
	fetch := func() {
		_, err := m.Metadata(t.Context(), "timestamp.json", 100)
		require.NoError(t, err)
	}

	fetch()
	fetch()
	lines := chosen()
	require.Len(t, lines, 1, "the second request changed nothing")
	require.Equal(t, []any{"eu1", "eu", reasonFirst, ""},
		[]any{lines[0]["node"], lines[0]["node_region"], lines[0]["reason"], lines[0]["previous_node"]})

	m.Nodes.rtt.Observe("us1", 80*time.Millisecond)
	nearServer.Close()
	fetch()
	lines = chosen()
	require.Len(t, lines, 1)
	require.Equal(t, []any{"us1", "us", reasonFailed, "eu1", "80ms"},
		[]any{lines[0]["node"], lines[0]["node_region"], lines[0]["reason"], lines[0]["previous_node"], lines[0]["round_trip"]})
	require.Contains(t, lines[0]["error"], near.Addr)
}

func TestReasonsOfAChoice(t *testing.T) {
	eu1 := api.NodeAddr{ID: "eu1", Region: "eu", Addr: "10.0.0.1:1"}
	eu2 := api.NodeAddr{ID: "eu2", Region: "eu", Addr: "10.0.0.2:1"}
	us1 := api.NodeAddr{ID: "us1", Region: "us", Addr: "10.0.0.3:1"}
	busy := eu1
	busy.Load = 2 * fullLoad
	for reason, tc := range map[string]struct {
		from   api.NodeAddr
		change func(l *List)
	}{
		reasonFailed:  {eu1, func(l *List) { l.failed(eu1, errTest, 0) }},
		reasonRemoved: {eu1, func(l *List) { l.Update([]api.NodeAddr{eu2, us1}) }},
		reasonOverloaded: {eu1, func(l *List) {
			for l.preferred != "" { // one poll in leaveOneIn
				l.Update([]api.NodeAddr{busy, eu2, us1})
			}
		}},
		reasonListed: {api.NodeAddr{ID: "10.0.0.9:1", Addr: "10.0.0.9:1"}, func(*List) {}},
		reasonRegion: {us1, func(*List) {}},
		reasonNearer: {eu1, func(l *List) {
			l.rtt.Observe("eu1", 90*time.Millisecond)
			l.rtt.Observe("eu2", time.Millisecond)
		}},
	} {
		l := NewList("eu", nil, []api.NodeAddr{eu1, eu2, us1})
		l.succeeded(tc.from)
		tc.change(l)
		c, changed := l.succeeded(eu2)
		require.True(t, changed, reason)
		require.Equal(t, reason, c.reason)
		require.Equal(t, tc.from.ID, c.previous)
		_, changed = l.succeeded(eu2)
		require.False(t, changed, reason)
	}
}
