package state

import (
	"slices"
	"time"

	"redflag/api"
)

// This file detects two timers that run the same policy. A timer that has moved to another computer reports after the
// old one, which never reports again. A run by hand reports once between two reports of the timer. Only two timers
// that are both active keep alternating, because each reports again when it sees the other's report.

const (
	// maxTimers is how many timers of a policy the state remembers.
	maxTimers = 4
	// timerStaysFor is how long after its last report a timer counts as active. A timer reports at least once a day.
	timerStaysFor = 26 * time.Hour
)

// seenTimer is a timer that has reported a policy.
type seenTimer struct {
	Timer api.PolicyTimer `cbor:"1,keyasint"`
	At    time.Time       `cbor:"2,keyasint"`
	// Returned is the last time that this timer reported again after another timer had reported.
	Returned time.Time `cbor:"3,keyasint,omitzero"`
}

// withTimerReport records a report from timer in the list of the timers (scheduled jobs) that run a policy. It
// returns the new list, in which that timer comes first.
func withTimerReport(timers []seenTimer, timer api.PolicyTimer, now time.Time) []seenTimer {
	latest := seenTimer{Timer: timer, At: now}
	i := slices.IndexFunc(timers, func(s seenTimer) bool { return s.Timer == timer })
	if i == 0 {
		latest.Returned = timers[0].Returned
	} else if i > 0 && now.Sub(timers[i].At) <= longestPolicySilence {
		latest.Returned = now
	}
	others := slices.DeleteFunc(timers, func(s seenTimer) bool { return s.Timer == timer })
	return append([]seenTimer{latest}, others[:min(len(others), maxTimers-1)]...)
}

// competingTimers returns the timers (scheduled jobs) that run the same policy as timers[0], the timer that reported
// last. A timer competes only if both it and timers[0] have recently reported again after another timer's report.
func competingTimers(timers []seenTimer, now time.Time) (all []api.PolicyTimer) {
	hasReturned := func(s seenTimer) bool { return now.Sub(s.Returned) <= timerStaysFor }
	if len(timers) == 0 || !hasReturned(timers[0]) {
		return nil
	}
	for _, other := range timers[1:] {
		if hasReturned(other) {
			all = append(all, other.Timer)
		}
	}
	return all
}
