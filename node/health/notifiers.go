package health

import (
	"fmt"

	"redflag/consensus/state"
	"redflag/node/events"
)

// checkNotifiers warns about notifiers that are out of work, because these cannot say so themselves.
func checkNotifiers(mon *Monitor, v *healthView) Finding {
	st := mon.replica.State()
	if st.Level() < state.LevelSilence {
		return OK("not checked until all nodes run this version")
	}
	watched := len(st.Notifiers())
	if watched == 0 {
		return OK("no redflag notify has reported to this cluster")
	}
	var problems []Finding
	for _, e := range events.SilentNotifiers(st, v.now) {
		problems = append(problems, Warn(e.Summary, e.Advice))
	}
	working := "on: alerts are sent"
	if watched > 1 {
		working += fmt.Sprintf(" from %d places", watched)
	}
	return summarize(problems, working)
}
