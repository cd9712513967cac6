package events

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// noteEvery is the least time between two equal log entries for one notifier.
const noteEvery = time.Hour

// noteNotifier records what a reader of the events says about itself in the parameters of its request. The session of a
// person is not watched, because it is meant to end.
func (ev *Events) noteNotifier(ctx context.Context, reader api.Operator, says url.Values) error {
	entry, err := parseCheckIn(says)
	if err != nil {
		return err
	}
	entry.Operator = reader.ID
	st := ev.cfg.Replica.State()
	if reader.Sight() != nil { // it has not seen all events
		entry.Claims.Mailed = api.MailReceipt{}
	}
	if reader.Provider != "" || isNoted(st, &entry, ev.cfg.Clock()) {
		return nil
	}
	_, err = ev.cfg.Replica.Propose(ctx, state.TypeNoteNotifier, entry)
	return err
}

func parseCheckIn(says url.Values) (entry state.NoteNotifier, err error) {
	status := says.Get("notifier")
	if !slices.Contains([]string{"ok", "failing", "gone"}, status) {
		return entry, api.Errorf(api.CodeInvalid, "%.40q is not a state of a notifier", status).WithHint("use ok, failing or gone")
	}
	entry.Failing = status == "failing"
	entry.Gone = status == "gone"
	entry.Claims = state.NotifierClaims{Host: says.Get("computer"), Partner: says.Get("partner"), Standby: says.Get("standby") == "true"}
	if mailed := says.Get("mailed"); mailed != "" {
		r := &entry.Claims.Mailed
		if _, err := fmt.Sscanf(mailed, "%d.%d.%d.%s", &r.Start, &r.Seq, &r.Reminded, &r.To); err != nil {
			return entry, api.Errorf(api.CodeInvalid, "%.40q does not say how far a notifier has mailed", mailed).WithHint("write START.SEQ.REMINDED.TO")
		}
	}
	if err := entry.Claims.Validate(); err != nil {
		return entry, err
	}
	return entry, nil
}

// isNoted reports whether a recent entry has said as much as this one.
func isNoted(st *state.Machine, entry *state.NoteNotifier, now time.Time) bool {
	n, known := notifierOf(st.Notifiers(), entry.Operator)
	if entry.Gone {
		return !known
	}
	last := n.WorkedAt
	if entry.Failing {
		last = n.ReadAt
	}
	return known && n.Claims == entry.Claims && now.Sub(last).Abs() < noteEvery
}

// receiptOf returns how far a notifier has mailed, or nil.
func receiptOf(st *state.Machine, operator string) *api.MailReceipt {
	n, _ := notifierOf(st.Notifiers(), operator)
	if n.Claims.Mailed.To == "" {
		return nil
	}
	return &n.Claims.Mailed
}
