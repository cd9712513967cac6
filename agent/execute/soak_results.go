package execute

import (
	"maps"
	"slices"
	"sync"
	"time"

	"redflag/api"
)

const (
	// checkLasts is how long a passed check counts as proof that the machine is healthy. It matters only if the next check hangs.
	checkLasts = 2 * longestCheckPause
	// maxSoaks limits the soaks that a node can request at a time.
	maxSoaks = 16
	// recoveryTime is how long after a repair the agent looks unasked whether the machine works again.
	recoveryTime = 5 * time.Minute
)

// soaks has the commands after which the agent watches the machine, and the results. A soak is a period of health checks after a
// change.
type soaks struct {
	wake     chan struct{}
	checking sync.Mutex // held during a health check

	mu     sync.Mutex
	wanted []string // by the nodes
	// followed has the commands that the machine has repaired, with the time of that. The nodes may no longer ask about them.
	followed map[string]time.Time
	results  map[string]soakResult // by command; missing while the result is not known
}

type soakResult struct {
	api.SoakReport
	at time.Time
}

// setWanted sets the commands for which the nodes still want health checks.
func (s *soaks) setWanted(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids = ids[:min(len(ids), maxSoaks)]
	if !slices.Equal(ids, s.wanted) {
		s.wanted = ids
		s.listChanged()
	}
}

// follow makes the agent report on a command whose repair has finished, whether or not the nodes ask.
func (s *soaks) follow(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.followed == nil {
		s.followed = map[string]time.Time{}
	}
	s.followed[id] = time.Now()
	delete(s.results, id)
	s.listChanged()
}

// forgetDelivered stops following the commands whose last result an answered poll has carried to the nodes, and returns them.
func (s *soaks) forgetDelivered(reports []api.SoakReport) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range reports {
		since, follows := s.followed[r.CommandID]
		if follows && r == s.results[r.CommandID].SoakReport && (r.Repaired || time.Since(since) >= recoveryTime) {
			delete(s.followed, r.CommandID)
			s.listChanged()
			ids = append(ids, r.CommandID)
		}
	}
	return ids
}

// listChanged forgets the results of the commands that are no longer watched, and wakes RunSoaks. The caller holds s.mu.
func (s *soaks) listChanged() {
	watched := s.watched()
	maps.DeleteFunc(s.results, func(id string, _ soakResult) bool { return !slices.Contains(watched, id) })
	s.lookNow()
}

// lookNow wakes RunSoaks.
func (s *soaks) lookNow() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// watched returns the commands to report on. The followed ones come first, because nodes take only the first few outcomes of
// repairs. The caller holds s.mu.
func (s *soaks) watched() []string {
	ids := slices.Sorted(maps.Keys(s.followed))
	for _, id := range s.wanted {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// current returns the IDs of the commands to report on.
func (s *soaks) current() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watched()
}

// set records the result of a health check, and reports whether it differs from the previous result for the same command. If
// known is false, set only forgets the previous result.
func (s *soaks) set(r api.SoakReport, known bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.results[r.CommandID]
	if !known || !slices.Contains(s.watched(), r.CommandID) {
		delete(s.results, r.CommandID)
		return false
	}
	s.results[r.CommandID] = soakResult{r, time.Now()}
	return r != before.SoakReport
}

// hasResult reports whether a health check has left a result for a command.
func (s *soaks) hasResult(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.results[id]
	return known
}

// awaitCheck waits until no health check is running.
func (s *soaks) awaitCheck() {
	s.checking.Lock()
	defer s.checking.Unlock()
}

// Soaks returns the results of the health checks after recent changes, for the next poll. It omits good news that is old.
func (e *Executor) Soaks() (reports []api.SoakReport) {
	e.soaks.mu.Lock()
	defer e.soaks.mu.Unlock()
	for _, id := range e.soaks.watched() {
		r, known := e.soaks.results[id]
		fresh := time.Since(r.at) < checkLasts
		r.Repaired = r.Repaired && fresh
		if known && (r.Problem != "" || fresh) {
			reports = append(reports, r.SoakReport)
		}
	}
	return reports
}
