package workloads

import (
	"context"
	"maps"
	"slices"
	"time"

	"redflag/agent/system"
	"redflag/internal/backoff"
)

// A service that somebody has started but not enabled does not come back from a reboot. The agent never starts it,
// because a cluster manager may own it. It warns before, and tells afterwards.

const (
	// returnPause is the time between two looks for such a service after a reboot.
	returnPause = 2 * time.Second
	// warningsLife is how long the warnings are cached while no unit starts or stops.
	warningsLife = time.Hour
	// maxWarnedName keeps a warning within the length that nodes accept in a poll, in bytes.
	maxWarnedName = 200
)

// NotEnabled returns a record with only the daemons that nothing would start after a reboot, or nil if there are none.
func (r *Record) NotEnabled() *Record {
	daemons := maps.Clone(r.Daemons)
	maps.DeleteFunc(daemons, func(_ string, w Workload) bool { return w.Enabled || w.isConsole() })
	if len(daemons) == 0 {
		return nil
	}
	return &Record{Daemons: daemons}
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

// Warnings says which services a reboot would end. The zero value is ready, and safe for concurrent use.
type Warnings struct{ cached system.Cached[[]string] }

// Of returns a sentence for each such service of a machine.
func (ws *Warnings) Of(ctx context.Context, m *system.System) []string {
	return *ws.cached.GetFor(m.UnitsChanged(), warningsLife, func() *[]string {
		var all []string
		now, _ := new(Record).lookAtServices(ctx, m) // an install reports a systemd that does not answer
		for name, w := range now.Record().Daemons {
			if w.Unwanted && !w.isConsole() && len(name) <= maxWarnedName {
				all = append(all, name+" is running but not enabled, so a reboot ends it; on the machine: systemctl enable "+name)
			}
		}
		slices.Sort(all)
		return &all
	})
}
