package health

import (
	"cmp"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/events"
)

// checkNotifiers warns about notifiers that are out of work, because these cannot say so themselves.
func checkNotifiers(mon *Monitor, v *healthView) Finding {
	st := mon.replica.State()
	watched := events.WatchedNotifiers(st)
	if len(watched) == 0 {
		return OK("no redflag notify has reported to this cluster").withReason(api.ReasonNoNotifier)
	}
	var problems []Finding
	for _, e := range events.SilentNotifiers(st, v.now) {
		problems = append(problems, Warn(e.Summary, e.Advice))
	}
	seesOnlySome := func(n state.Notifier) bool {
		op, _ := st.Operator(n.Operator)
		return op.Sight() != nil
	}
	return summarize(problems, whoAlerts(slices.DeleteFunc(watched, seesOnlySome)))
}

// whoAlerts describes the working notifiers that see all events. A single computer is worth a note, but is no problem.
func whoAlerts(notifiers []state.Notifier) string {
	if len(notifiers) == 0 {
		return "on: alerts are sent, but only with credentials that are limited to some machines"
	}
	computers := map[string]bool{}
	for _, n := range notifiers {
		computers[cmp.Or(n.Claims.Host, "of "+n.Operator)] = true
	}
	if len(computers) > 1 {
		return fmt.Sprintf("on: alerts are sent from %d places", len(computers))
	}
	only := cmp.Or(notifiers[0].Claims.Host, "one computer")
	return "on: alerts are sent, but only " + only + " can raise the alarm, and not while it is off; redflag patches setup prints the line that adds a standby"
}
