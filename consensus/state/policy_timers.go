package state

import (
	"slices"
	"time"

	"redflag/api"
)

// A timer that has moved reports after its predecessor, which never comes back. A run by hand reports once between two
// reports of the timer. Only two timers that are both on keep taking turns, because to each the other's report is news.

const (
	// maxTimers is how many timers of a policy the state remembers.
	maxTimers = 4
	// timerStaysFor is how long after its last report a timer counts as running. A run without news reports daily.
	timerStaysFor = 26 * time.Hour
)

// seenTimer is a timer that has reported a policy.
type seenTimer struct {
	Timer api.PolicyTimer `cbor:"1,keyasint"`
	At    time.Time       `cbor:"2,keyasint"`
	// Returned is when it last reported again after another timer had.
	Returned time.Time `cbor:"3,keyasint,omitzero"`
}

// withTimer returns the timers of a policy after a report.
func withTimer(timers []seenTimer, timer api.PolicyTimer, now time.Time) []seenTimer {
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

// rivals returns the timers that take turns with the latest one.
func rivals(timers []seenTimer, now time.Time) (all []api.PolicyTimer) {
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
