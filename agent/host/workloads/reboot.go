package workloads

import (
	"context"
	"maps"
	"slices"
	"time"

	"redflag/agent/host/system"
	"redflag/api"
	"redflag/internal/base/backoff"
)

// A service that somebody has started but not enabled does not come back from a reboot. The agent never starts it,
// because a cluster manager may own it. It warns before, and tells afterwards.

const (
	// returnPause is the time between two looks for such a service after a reboot.
	returnPause = 2 * time.Second
	// byHandLife is how long ByHand keeps its list while no unit starts or stops. byHandTime is how long a poll waits for it.
	byHandLife = time.Hour
	byHandTime = 5 * time.Second
)

// NotEnabled returns a record with only the daemons that nothing would start after a reboot, or nil if there are none.
func (r *Record) NotEnabled() *Record {
	return r.Only(func(w Workload) bool { return !w.Enabled && !w.isConsole() })
}

// Ended returns the daemons of the record that do not run, sorted. It gives them some time to return.
func (r *Record) Ended(ctx context.Context, m Machine, within time.Duration) (ended []Workload, err error) {
	for deadline := time.Now().Add(within); ; {
		now, err := r.Look(ctx, m)
		if err != nil {
			return nil, err
		}
		ended = nil
		for _, name := range slices.Sorted(maps.Keys(r.Daemons)) {
			if r.FateOf(name, now) != Fine {
				ended = append(ended, r.Daemons[name])
			}
		}
		if len(ended) == 0 || time.Now().After(deadline) || !backoff.Sleep(ctx, returnPause) {
			return ended, nil
		}
	}
}

// ByHand lists the running services that a reboot would end. The zero value is ready, and safe for concurrent use.
type ByHand struct{ cached system.Cached[[]string] }

// Of returns the first of these services on a machine.
func (b *ByHand) Of(ctx context.Context, m *system.System) []string {
	return *b.cached.GetFor(m.UnitsChanged(), byHandLife, func() *[]string {
		ctx, cancel := context.WithTimeout(ctx, byHandTime)
		defer cancel()
		var all []string
		now, _ := new(Record).lookAtServices(ctx, m) // an install reports a systemd that does not answer
		for name, w := range now.Record().Daemons {
			if w.ByHand && !w.isConsole() {
				all = append(all, name)
			}
		}
		slices.Sort(all)
		return new(all[:min(len(all), api.MaxBlocked)])
	})
}
