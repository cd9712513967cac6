package soak

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/workloads"
)

// longestIllness limits Own.CheckWithin, so that a repair fits into the default soak.
const longestIllness = 2 * time.Minute

// Own names the services and containers that belong to a piece of software.
type Own struct {
	// Units are services by any of systemd's names. A template, such as web@.service, stands for its instances.
	Units []string
	// Artifact is the name that its containers are labelled with.
	Artifact string
	// CheckWithin is how long its health checks may fail before it is blamed, unless the soak is shorter.
	CheckWithin time.Duration
}

// has reports whether a workload of a snapshot belongs to the software.
func (o *Own) has(name string, now workloads.Snapshot) bool {
	if w := now.All[name]; w.Engine != "" {
		return w.Artifact == o.Artifact
	}
	return slices.ContainsFunc(o.Units, func(unit string) bool {
		template, ok := strings.CutSuffix(unit, "@.service")
		return now.All[unit].Name == name || (ok && strings.HasPrefix(name, template+"@"))
	})
}

// streak is a number of looks in a row that have found the same.
type streak struct {
	looks int
	since time.Time
}

func (r *streak) add(found bool) {
	switch {
	case !found:
		*r = streak{}
	case r.looks == 0:
		*r = streak{1, time.Now()}
	default:
		r.looks++
	}
}

// blame is what the looks have found out about the software of Soak.Own.
type blame struct {
	ran     map[string]bool // its workloads that this process has seen running
	crashed streak          // one of them is down after an error
	stopped streak          // one of them is down without
	ill     streak          // a health check fails, although none of them is stopped
}

func (s *Soak) isOwn(name string) bool { return s.Own.has(name, s.seen) }

// hasCrashed reports whether one of the change's own workloads is down after an error.
func (s *Soak) hasCrashed(name string) bool {
	fate := s.Before.FateOf(name, s.seen)
	return s.isOwn(name) && (fate == workloads.Died || fate == workloads.NewFailure)
}

// findStopped reports whether one of the change's own workloads is down or gone without an error. A person has probably stopped
// it, or is replacing it.
func (s *Soak) findStopped() bool {
	if s.blame.ran == nil {
		s.blame.ran = map[string]bool{}
	}
	for name, w := range s.seen.All {
		staysUp := w.Engine != "" || (!w.Task && !w.OnDemand)
		expected := w.Enabled && s.Before.FateOf(name, s.seen) == workloads.Stopped // it may have stopped before the first look
		if s.isOwn(name) && ((w.Running && staysUp) || expected) {
			s.blame.ran[name] = true
		}
	}
	for name := range s.blame.ran {
		if s.seen.All[name].IsStopped() {
			return true
		}
	}
	return false
}

// weighBlame counts a look for or against the change's own software. It reports whether the soak must not fail yet, because
// further looks will show whether the software is at fault.
func (s *Soak) weighBlame(checkErr error) (inDoubt bool) {
	if s.Own == nil || s.Before == nil {
		return false
	}
	b := &s.blame
	checkFails := s.failed > 0 && checkErr != nil
	b.crashed.add(s.failed > 0 && slices.ContainsFunc(s.down, s.hasCrashed))
	b.stopped.add(s.findStopped())
	b.ill.add(checkFails && b.stopped.looks == 0)
	mayReturn := checkFails && len(s.down) == 0 && time.Since(b.stopped.since) < replaceTime
	return !s.isOwnFault() && (b.crashed.looks > 0 || b.ill.looks > 0 || mayReturn)
}

// isOwnFault reports whether the change's own software has broken the machine.
func (s *Soak) isOwnFault() bool {
	b := &s.blame
	staysIll := b.ill.looks >= failedLooks && time.Since(b.ill.since) >= min(s.Own.CheckWithin, longestIllness, cmp.Or(s.Length, longestIllness))
	return staysIll || b.crashed.looks >= failedLooks || slices.ContainsFunc(s.looping(), s.isOwn)
}

// findVictims returns Record.Victims for a soak that has just failed.
func (s *Soak) findVictims() *workloads.Record {
	broken := slices.Concat(s.down, s.looping())
	if s.Own == nil {
		return s.Before.Victims(broken, s.seen, false)
	}
	if !s.isOwnFault() {
		return nil
	}
	died := s.Before.Only(func(w workloads.Workload) bool { return !w.Added && s.isOwn(w.Name) && slices.Contains(broken, w.Name) })
	if died == nil {
		return &workloads.Record{}
	}
	return died
}
