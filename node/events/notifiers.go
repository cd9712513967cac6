package events

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

const (
	// notifierPatience is how long a notifier may be out of work. It allows for one that cron starts once a day.
	notifierPatience = 26 * time.Hour
	// patienceWithStandby replaces notifierPatience while another notifier sends the mails. It allows for a long weekend.
	patienceWithStandby = 4 * 24 * time.Hour
	// notifierGrace is the time that a notifier gets to find a cluster that was off.
	notifierGrace = time.Minute
)

// The causes in the Part of an api.EventNotifierSilent. Without one, the notifier has stopped reading.
const (
	notifierFails     = "fails"
	notifierLockedOut = "credential"
)

const forgetNotifier = "; if it is gone for good: redflag events resolve {id}"

// notifierWords returns the wording of an api.EventNotifierSilent.
func notifierWords(st *state.Machine, e *state.Event) wording {
	n, _ := notifierOf(st.Notifiers(), e.Subject)
	who := "the notifier with the credential of {subject}"
	unit := "redflag-notify"
	if n.Claims.Standby {
		who = "the standby notifier with the credential of {subject}"
		unit = "redflag-standby"
	}
	computer := cmp.Or(n.Claims.Host, "its computer")
	switch {
	case e.Part == notifierFails:
		return wording{
			who + " has failed to send events since {time}",
			"read the answer of the mail server or other destination on " + computer + ": journalctl -u " + unit,
		}
	case e.Part == notifierLockedOut:
		return wording{
			"the notifier cannot read the events, because the credential of {subject} has expired or is revoked",
			"replace its credential file: redflag operator renew {subject} --out FILE" + forgetNotifier,
		}
	case e.Part != "":
		return unknownWords
	case n.Claims.Host == "" || n.Claims.Partner == "":
		return wording{
			who + " has not read the events since {time}, so it tells nobody",
			"start redflag notify again on " + computer + ": systemctl restart " + unit + forgetNotifier,
		}
	}
	return wording{
		computer + " is off or cannot raise the alarm: " + who + " has not read the events since {time}",
		"switch on " + computer + ", and if it is on, run there: sudo systemctl restart " + unit + forgetNotifier,
	}
}

func notifierOf(all []state.Notifier, operator string) (state.Notifier, bool) {
	i := slices.IndexFunc(all, func(n state.Notifier) bool { return n.Operator == operator })
	if i < 0 {
		return state.Notifier{}, false
	}
	return all[i], true
}

// WatchedNotifiers returns the notifiers that should work. One whose credential an admin has revoked no longer counts
// once another has taken its place, as when the timer moves to another computer.
func WatchedNotifiers(st *state.Machine) []state.Notifier {
	all := st.Notifiers()
	isRevoked := func(n state.Notifier) bool {
		op, _ := st.Operator(n.Operator)
		return !op.RevokedAt.IsZero()
	}
	return slices.DeleteFunc(slices.Clone(all), func(n state.Notifier) bool {
		succeeds := func(other state.Notifier) bool { return other.Claims.Standby == n.Claims.Standby && !isRevoked(other) }
		return isRevoked(n) && slices.ContainsFunc(all, succeeds)
	})
}

// hasStandby reports whether n and a standby name each other as partners.
func hasStandby(all []state.Notifier, n *state.Notifier) bool {
	partner, _ := notifierOf(all, n.Claims.Partner)
	return !n.Claims.Standby && partner.Claims.Standby && partner.Claims.Partner == n.Operator
}

// findNotifiers returns a finding for each notifier that has been out of work for too long.
func findNotifiers(st *state.Machine, now time.Time) (found []state.Finding) {
	all := WatchedNotifiers(st)
	for _, n := range all {
		patience := notifierPatience
		if hasStandby(all, &n) {
			patience = patienceWithStandby
		}
		if now.Sub(n.WorkedAt) <= patience {
			continue
		}
		f := finding(api.EventNotifierSilent, n.Operator, api.SeverityCritical)
		f.Time = n.ReadAt
		switch op, _ := st.Operator(n.Operator); {
		case !op.Live(now):
			f.Part = notifierLockedOut
		case now.Sub(n.ReadAt) <= patience:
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
