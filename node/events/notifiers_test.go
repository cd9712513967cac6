package events

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestNotifierOutOfWorkIsAnEvent(t *testing.T) {
	f := newFleet(t, 1)
	ev := New(Config{Replica: f.Replica.Replica, Clock: time.Now})
	founder := api.Operator{ID: api.Founder}
	require.Equal(t, api.CodeInvalid, api.CodeOf(ev.noteNotifier(t.Context(), founder, saying("notifier=fine"))))
	require.Equal(t, api.CodeNotFound, api.CodeOf(ev.noteNotifier(t.Context(), api.Operator{ID: "nobody"}, saying("notifier=ok"))))
	require.NoError(t, ev.noteNotifier(t.Context(), founder, saying("notifier=ok")))
	first := f.State().Notifiers()
	require.NoError(t, ev.noteNotifier(t.Context(), founder, saying("notifier=ok")))
	require.Equal(t, first, f.State().Notifiers(), "not every poll is a log entry")

	var watch notifierWatch
	after := func(d time.Duration) []string {
		now := first[0].WorkedAt.Add(d)
		f.rec.record(t.Context(), now, []api.EventKind{api.EventNotifierSilent}, watch.find(f.State(), now))
		return f.news()
	}
	require.Empty(t, after(25*time.Hour))
	require.Empty(t, after(27*time.Hour), "the cluster may have been off")
	require.Regexp(t, "critical: .* has not read the events since", after(27*time.Hour+notifierGrace))
	watch = nil
	require.Empty(t, after(28*time.Hour), "a new leader")

	f.Must(state.TypeNoteNotifier, state.NoteNotifier{Operator: api.Founder, Failing: true})
	silent := SilentNotifiers(f.State(), f.State().Notifiers()[0].ReadAt.Add(notifierPatience))
	require.Len(t, silent, 1)
	require.Contains(t, silent[0].Summary, "has failed to send events")

	f.Must(state.TypeHandleEvent, state.HandleEvent{ID: 1, By: "ops", Resolve: true})
	require.Empty(t, f.State().Notifiers())
}

func saying(query string) url.Values {
	values, _ := url.ParseQuery(query)
	return values
}

// notifiers is a cluster with viewers that check in.
type notifiers struct {
	*fleet
	t *testing.T
}

func newNotifiers(t *testing.T, names ...string) notifiers {
	t.Helper()
	n := notifiers{newFleet(t, 1), t}
	for _, name := range names {
		key := api.NewOperatorKey("c1", name)
		viewer := api.Operator{ID: name, Role: api.OperatorViewer}
		n.Must(state.TypePutOperator, state.PutOperator{Operator: viewer, PublicKey: key.Public()})
	}
	return n
}

func (n notifiers) checkIn(reader api.Operator, query string) error {
	return New(Config{Replica: n.Replica.Replica, Clock: time.Now}).noteNotifier(n.t.Context(), reader, saying(query))
}

func (n notifiers) says(name, query string) {
	n.t.Helper()
	require.NoError(n.t, n.checkIn(api.Operator{ID: name}, query))
}

func (n notifiers) silentAfter(d time.Duration) (lines []string) {
	for _, e := range SilentNotifiers(n.State(), time.Now().Add(d)) {
		lines = append(lines, e.Summary+" | "+e.Advice)
	}
	return lines
}

func TestNotifierWithAStandbyMaySleepOverAWeekend(t *testing.T) {
	n := newNotifiers(t, "notify", "standby")
	const weekend = 88 * time.Hour // from Friday at five until Tuesday at nine
	n.says("notify", "notifier=ok&computer=laptop&partner=standby")
	require.Len(t, n.silentAfter(weekend), 1, "its standby was never installed")

	n.says("standby", "notifier=ok&computer=eu1&partner=notify&standby=true")
	silent := n.silentAfter(weekend)
	require.Len(t, silent, 1)
	require.Regexp(t, "^eu1 is off .* switch on eu1, .* restart redflag-standby", silent[0])
	require.Regexp(t, "^laptop is off .* switch on laptop, .* restart redflag-notify", n.silentAfter(5 * 24 * time.Hour)[0])
}

func TestReplacedNotifierIsNotMissed(t *testing.T) {
	n := newNotifiers(t, "notify", "notify-2", "standby")
	const week = 7 * 24 * time.Hour
	n.says("notify", "notifier=ok")
	n.says("standby", "notifier=ok&standby=true&partner=notify")
	n.Must(state.TypeRevokeOperator, state.RevokeOperator{ID: "notify"})
	require.Contains(t, n.silentAfter(week)[0], "notify has expired or is revoked", "a standby is no successor")

	n.says("notify-2", "notifier=ok")
	n.says("standby", "notifier=gone")
	silent := n.silentAfter(week)
	require.Len(t, silent, 1)
	require.Contains(t, silent[0], "notify-2")
}

func TestReceiptsAreChecked(t *testing.T) {
	n := newNotifiers(t, "notify")
	n.says("notify", "notifier=ok&mailed=1.1.0.abc")
	n.says("notify", "notifier=ok&mailed=1.2.99.abc")
	require.Equal(t, &api.MailReceipt{To: "abc", Start: 1, Seq: 2, Reminded: 99}, receiptOf(n.State(), "notify"), "news is recorded at once")
	for _, bad := range []string{"mailed=1.99999999.0.abc", "mailed=all", "computer=two+words", "computer={id}"} {
		require.Equal(t, api.CodeInvalid, api.CodeOf(n.checkIn(api.Operator{ID: "notify"}, "notifier=ok&"+bad)), bad)
	}
	scoped := api.Operator{ID: "notify", Scope: &api.Selector{Agents: []string{"a1"}}, ScopeOnly: true}
	require.NoError(t, n.checkIn(scoped, "notifier=ok&mailed=1.2.0.abc"))
	require.Nil(t, receiptOf(n.State(), "notify"), "it has not seen all events")
}
