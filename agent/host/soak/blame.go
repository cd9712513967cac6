package soak

import (
	"slices"
	"strings"

	"redflag/agent/host/workloads"
)

// Own names the services and containers that belong to a piece of software.
type Own struct {
	// Units are services by any of systemd's names. A template, such as web@.service, stands for its instances.
	Units []string
	// Artifact is the name that its containers are labelled with.
	Artifact string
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

// hasCrashed reports whether one of the change's own workloads is down after an error. A person has probably stopped one that
// is down without.
func (s *Soak) hasCrashed(name string) bool {
	return s.Own.has(name, s.seen) && s.Before.FateOf(name, s.seen) != workloads.Stopped
}

// countOwnFault counts a failed look against the change, if a health check has failed or one of its workloads has crashed.
func (s *Soak) countOwnFault(checkErr error) {
	if s.Own != nil && s.failed > 0 && (checkErr != nil || slices.ContainsFunc(s.down, s.hasCrashed)) {
		s.ownFailed++
	} else {
		s.ownFailed = 0
	}
}

// findVictims returns Record.Victims for a soak that has just failed.
func (s *Soak) findVictims() *workloads.Record {
	broken := slices.Concat(s.down, s.looping())
	if s.Own == nil {
		return s.Before.Victims(broken, s.seen, false)
	}
	isOwn := func(name string) bool { return s.Own.has(name, s.seen) }
	if s.ownFailed < failedLooks && !slices.ContainsFunc(s.looping(), isOwn) {
		return nil
	}
	died := s.Before.Only(func(w workloads.Workload) bool { return !w.Added && isOwn(w.Name) && slices.Contains(broken, w.Name) })
	if died == nil {
		return &workloads.Record{}
	}
	return died
}
