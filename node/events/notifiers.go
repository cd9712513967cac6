package events

import (
	"context"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

const (
	// noteEvery is the least time between two log entries for one notifier.
	noteEvery = time.Hour
	// notifierPatience is how long a notifier may be out of work. It allows for one that cron starts once a day.
	notifierPatience = 26 * time.Hour
	// notifierGrace is the time that a notifier gets to find a cluster that was off.
	notifierGrace = time.Minute
)

// The causes in the Part of an api.EventNotifierSilent. Without one, the notifier has stopped reading.
const (
	notifierFails     = "fails"
	notifierLockedOut = "credential"
)

const forgetNotifier = "; if it is gone for good: redflag events resolve {id}"

var notifierWords = map[string]wording{
	"": {
		"the notifier with the credential of {subject} has not read the events since {time}, so it tells nobody",
		"start redflag notify again on its computer: systemctl restart redflag-notify" + forgetNotifier,
	},
	notifierFails: {
		"the notifier with the credential of {subject} has failed to send events since {time}",
		"read the answer of the mail server or other destination on its computer: journalctl -u redflag-notify",
	},
	notifierLockedOut: {
		"the notifier cannot read the events, because the credential of {subject} has expired or is revoked",
		"replace its credential file: redflag operator renew {subject} --out FILE" + forgetNotifier,
	},
}

// noteNotifier records what a reader of the events says about itself in the parameter notifier. The session of a
// person is not watched, because it is meant to end.
func (ev *Events) noteNotifier(ctx context.Context, reader api.Operator, says string) error {
	if says != "ok" && says != "failing" {
		return api.Errorf(api.CodeInvalid, "%.40q is not a state of a notifier", says).WithHint("use ok or failing")
	}
	st := ev.cfg.Replica.State()
	entry := state.NoteNotifier{Operator: reader.ID, Failing: says == "failing"}
	if st.Level() < state.LevelSilence || reader.Provider != "" || isNoted(st, entry, ev.cfg.Clock()) {
		return nil
	}
	_, err := ev.cfg.Replica.Propose(ctx, state.TypeNoteNotifier, entry)
	return err
}

// isNoted reports whether a recent entry has said as much as this one.
func isNoted(st *state.Machine, entry state.NoteNotifier, now time.Time) bool {
	for _, n := range st.Notifiers() {
		if n.Operator != entry.Operator {
			continue
		}
		last := n.WorkedAt
		if entry.Failing {
			last = n.ReadAt
		}
		return now.Sub(last).Abs() < noteEvery
	}
	return false
}

// findNotifiers returns a finding for each notifier that has been out of work for too long.
func findNotifiers(st *state.Machine, now time.Time) (found []state.Finding) {
	for _, n := range st.Notifiers() {
		if now.Sub(n.WorkedAt) <= notifierPatience {
			continue
		}
		f := finding(api.EventNotifierSilent, n.Operator, api.SeverityCritical)
		f.Time = n.ReadAt
		switch op, _ := st.Operator(n.Operator); {
		case !op.Live(now):
			f.Part = notifierLockedOut
		case now.Sub(n.ReadAt) <= notifierPatience:
			f.Part = notifierFails
			f.Time = n.WorkedAt
		}
		found = append(found, f)
	}
	return found
}

// notifierWatch holds the time since which this leader has found each notifier out of work.
type notifierWatch map[string]time.Time

// find returns the findings that have outlasted notifierGrace.
func (w *notifierWatch) find(st *state.Machine, now time.Time) (found []state.Finding) {
	next := notifierWatch{}
	for _, f := range findNotifiers(st, now) {
		since, ok := (*w)[f.Subject]
		if !ok {
			since = now
		}
		next[f.Subject] = since
		if now.Sub(since) >= notifierGrace || IsUnresolved(st, f.Kind, f.Subject) {
			found = append(found, f)
		}
	}
	*w = next
	return found
}

// SilentNotifiers returns the events of the notifiers that are out of work, even if no leader has recorded them.
func SilentNotifiers(st *state.Machine, now time.Time) []api.FleetEvent {
	return describeFindings(st, findNotifiers(st, now))
}
