package state

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func opening(kind api.EventKind, subject string, severity api.Severity) RecordEvent {
	return RecordEvent{Step: StepOpen, Finding: Finding{EventKey: EventKey{kind, subject}, Severity: severity}}
}

func TestEventIsRecordedOnce(t *testing.T) {
	r := newRig(t)
	lost, finished := opening(api.EventNodeLost, "n2", api.SeverityCritical), opening(api.EventRolloutFinished, "r1", api.SeverityInfo)
	r.must(lost, finished)
	r.refuses(api.CodeStale, lost)
	r.refuses(api.CodeStale, finished)
	r.refuses(api.CodeInvalid, opening(api.EventNodeLost, "n3", "loud"))
	r.refuses(api.CodeConflict, HandleEvent{ID: 1, By: "bob", Resolve: true})

	r.must(RecordEvent{Step: StepResolve, Finding: lost.Finding, After: 1})
	require.Empty(t, r.UnresolvedEvents())
	news := slices.Collect(r.Events(2, false))
	require.Len(t, news, 1, "it has moved to the end of the feed")
	require.Equal(t, api.EventResolved, news[0].State())
}

func TestOnlyResolvedEventsAreDeleted(t *testing.T) {
	r := newRig(t)
	old := opening(api.EventRolloutFinished, "old", api.SeverityInfo)
	r.must(opening(api.EventNodeLost, "n2", api.SeverityCritical), old)
	full, err := marshal(eventHead{ID: keptEvents, Unresolved: 1})
	require.NoError(t, err)
	require.NoError(t, r.db.Set(keyEventHead, full, pebble.NoSync))
	before := len(r.rows())
	r.must(opening(api.EventRolloutFinished, "new", api.SeverityInfo))
	require.Len(t, r.rows(), before)
	require.Len(t, r.UnresolvedEvents(), 1)
	_, kept := r.LastEvent(old.Finding.EventKey)
	require.False(t, kept)
}

func TestAcknowledgementNeedsItsOperator(t *testing.T) {
	g := govern(t)
	g.must(opening(api.EventRolloutFailed, "r1", api.SeverityCritical))
	request := g.request(g.founder, "POST", "/v1/events/1/acknowledge", nil)
	require.Error(t, g.apply(HandleEvent{ID: 1, By: api.Founder}).Err())
	require.Error(t, g.proposes(request, HandleEvent{ID: 1, By: "bob"}))
	require.Error(t, g.proposes(request, HandleEvent{ID: 1, By: api.Founder, Resolve: true}))
	require.NoError(t, g.proposes(request, HandleEvent{ID: 1, By: api.Founder}))
	require.Equal(t, api.EventAcknowledged, g.UnresolvedEvents()[0].State())
}
