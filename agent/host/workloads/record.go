package workloads

import (
	"context"
	"maps"
	"slices"
)

// habitualRestarts is the number of restarts before a change from which further ones say nothing about it.
const habitualRestarts = 3

// Record is what was working on a machine before a change. The zero value expects nothing.
type Record struct {
	// Daemons has the services and containers that ran, and are meant to keep running.
	Daemons map[string]Workload `json:"daemons"`
	// Failed has the workloads that had failed, or that another change had broken.
	Failed []string `json:"failed,omitempty"`
	// Unstable has the restarts of the workloads that kept restarting.
	Unstable map[string]int `json:"unstable,omitempty"`
	// Engines has the container engines that had containers.
	Engines []string `json:"engines,omitempty"`
}

// Take looks at a machine that is about to change. What cannot be seen is not excused.
func Take(ctx context.Context, m Machine) *Record {
	now, _ := new(Record).Look(ctx, m)
	return now.Record()
}

// Record returns what works in the snapshot.
func (s Snapshot) Record() *Record {
	r := &Record{Unstable: map[string]int{}}
	r.expect(s, false)
	for name, w := range s.All {
		if w.Failed && name == w.Name {
			r.Failed = append(r.Failed, name)
		}
	}
	slices.Sort(r.Failed)
	for name, restarts := range s.Restarts() {
		if restarts >= habitualRestarts {
			r.Unstable[name] = restarts
		}
	}
	return r
}

// Add expects the daemons that the change has started to keep running too.
func (r *Record) Add(now Snapshot) { r.expect(now, true) }

func (r *Record) expect(now Snapshot, added bool) {
	if r.Daemons == nil {
		r.Daemons = map[string]Workload{}
	}
	for _, w := range now.All {
		if w.id != "" && !slices.Contains(r.Engines, w.Engine) {
			r.Engines = append(r.Engines, w.Engine)
		}
		if _, known := r.Daemons[w.Name]; !known && w.Running && w.Daemon() {
			w.Added = added
			r.Daemons[w.Name] = w
		}
	}
	slices.Sort(r.Engines)
}

// Excuse stops expecting a workload to run.
func (r *Record) Excuse(name string) {
	delete(r.Daemons, name)
	if !slices.Contains(r.Failed, name) {
		r.Failed = append(r.Failed, name)
	}
}

// Demand expects a workload to run and to be calm, although it was not.
func (r *Record) Demand(w Workload) {
	w.Restarts = 0
	r.Daemons[w.Name] = w
	r.Failed = slices.DeleteFunc(r.Failed, func(name string) bool { return name == w.Name })
	delete(r.Unstable, w.Name)
}

// Only returns a record with only some of the daemons, or nil if that leaves none.
func (r *Record) Only(keep func(Workload) bool) *Record {
	some := &Record{Daemons: map[string]Workload{}}
	for name, w := range r.Daemons {
		if keep(w) {
			some.Daemons[name] = w
		}
	}
	if len(some.Daemons) == 0 {
		return nil
	}
	return some
}

// Victims returns a record of those among some broken workloads that the change has evidently killed, or nil. That leaves
// out those that did not run before, those that restart as they have done before without a crash in sight, and those that may have ended by
// themselves. stoppedCounts says whether an enabled one counts that has stopped without an error.
func (r *Record) Victims(broken []string, now Snapshot, stoppedCounts bool) *Record {
	return r.Only(func(was Workload) bool {
		w := now.All[was.Name]
		restarting := w.Running || w.Retrying
		switch {
		case was.Added || !slices.Contains(broken, was.Name):
			return false
		case restarting:
			return was.Restarts == 0 || (w.Retrying && !w.EndedWell)
		}
		return r.FateOf(was.Name, now) == Died || (stoppedCounts && was.Enabled)
	})
}

// Ran reports whether a workload was running before the change.
func (r *Record) Ran(name string) bool {
	w, ok := r.Daemons[name]
	return ok && !w.Added
}

// IsUnstable reports whether a workload kept restarting before the change.
func (r *Record) IsUnstable(name string) bool { return r.Unstable[name] > 0 }

// ForgetHabits ends the excuse of the unstable workloads that the change has restarted, which their lower count shows.
// A reboot lowers all counts, so it must not be called after one.
func (r *Record) ForgetHabits(now Snapshot) {
	maps.DeleteFunc(r.Unstable, func(name string, before int) bool { return now.All[name].Restarts < before })
}

// Fate is what has become of a workload.
type Fate int

// The fates.
const (
	Fine       Fate = iota // it runs, is idle or removed, or never had to run
	Stopped                // it ran, and has ended without an error
	Vanished               // a container ran, and its engine has no containers at all now
	Died                   // it ran, and has crashed or cannot start
	NewFailure             // it is a service that did not run, and has failed since
)

// FateOf compares a workload with the record.
func (r *Record) FateOf(name string, now Snapshot) Fate {
	w, found := now.All[name]
	_, ran := r.Daemons[name]
	switch {
	case !found || (w.Retrying && r.IsUnstable(name)):
		return Fine
	case !ran && w.Failed && w.Daemon() && w.Engine == "" && name == w.Name && !slices.Contains(r.Failed, name):
		return NewFailure
	case ran && w.gone:
		return Vanished
	case !ran || !w.Down() || (w.Engine != "" && w.Task):
		return Fine
	case w.Failed && !w.EndedWell:
		return Died
	}
	return Stopped
}
