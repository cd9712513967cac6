// Package soak judges whether a machine stays well after a change: its health checks pass, and its services and
// containers keep running, and do not restart in a loop.
//
// It must never change the machine, nor decide how long a soak lasts: the nodes do.
package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/workloads"
)

const (
	// failedLooks is how many looks in a row must find a problem. A single one may have met a restart.
	failedLooks = 3
	// loopRestarts is the number of restarts during a soak that count as a loop.
	loopRestarts = 2
	// restartDoubt is how long after a restart the machine does not count as well: a second one may follow.
	restartDoubt = time.Minute
	// replaceTime is how long a container may be stopped without an error. Compose starts a new one only when those
	// that it depends on are healthy.
	replaceTime = 2 * time.Minute
	// longestGap is the longest time between two looks that counts as observed.
	longestGap = 2 * time.Minute
)

// Record is what must survive a restart of the agent or the machine.
type Record struct {
	// At is when the change began.
	At time.Time `json:"at"`
	// Before is what was working then. The first look adds what the change has started, and sets Looked.
	Before *workloads.Record `json:"before,omitempty"`
	Looked bool              `json:"looked,omitempty"`
	// Restarts counts the restarts of services and containers since the first look. Restarted is the time of the last.
	Restarts  map[string]int `json:"restarts,omitempty"`
	Restarted time.Time      `json:"restarted,omitzero"`
	// WellFor is how long the machine has been seen to be well.
	WellFor time.Duration `json:"well_for,omitempty"`
	// Problem says why the machine has failed the soak. It is final. Victims is set if the change is to blame, and has
	// what had crashed then of all that ran before.
	Problem string            `json:"problem,omitempty"`
	Victims *workloads.Record `json:"victims,omitempty"`

	oldRecord
}

// Begin returns the record for a change that begins now.
func Begin(before *workloads.Record) *Record {
	return &Record{At: time.Now(), Before: before}
}

// Soak is the soak of one change. It is not safe for concurrent use.
type Soak struct {
	Record
	Machine workloads.Machine
	// Check runs the health checks of the change.
	Check func(context.Context) error
	// Starting is the time until which problems do not count, because the machine may have just booted.
	Starting time.Time
	// MayStop says that the change has scripts which may stop containers on purpose, for example to switch to new ones.
	MayStop bool
	// Own is what the change is blamed for, besides its health checks. It is nil for a change of the whole machine, which is
	// blamed for all that has crashed, and not for a health check.
	Own *Own
	// Length is how long the soak lasts, or zero if that is not known.
	Length time.Duration

	lookedAt  time.Time
	wasWell   bool                 // since this process began to look
	seen      workloads.Snapshot   // at the previous look
	last      map[string]int       // the restarts then
	down      []string             // the workloads that had stopped then
	replacing map[string]time.Time // since when containers are stopped without an error
	failed    int                  // looks in a row
	blame     blame
}

// Look looks at the machine once, and reports whether it is well. If it is not, Problem is set or the
// result is still in doubt.
func (s *Soak) Look(ctx context.Context) (well bool) {
	if s.Problem != "" {
		return false
	}
	workloadsErr := s.lookAtWorkloads(ctx)
	checkErr := s.Check(ctx)
	err := errors.Join(workloadsErr, checkErr)
	switch {
	case ctx.Err() != nil:
		return false
	case err == nil:
		s.failed, s.wasWell = 0, s.wasWell || len(s.replacing) == 0
	case s.wasWell || time.Now().After(s.Starting):
		s.failed++
	}
	inDoubt := s.weighBlame(checkErr)
	looping := s.looping()
	switch {
	case inDoubt:
	case len(looping) > 0:
		s.Problem = fmt.Sprintf("%s has restarted %d times", looping[0], s.Restarts[looping[0]])
	case s.failed >= failedLooks:
		s.Problem = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if s.Problem != "" && s.Before != nil {
		s.Victims = s.findVictims()
	}
	well = err == nil && s.Problem == "" && len(s.replacing) == 0 && time.Since(s.Restarted) >= restartDoubt
	if gap := time.Since(s.lookedAt); well && gap <= longestGap {
		s.WellFor += gap
	}
	s.lookedAt = time.Now()
	return well
}

// HasPassed reports whether the machine has been well for the soak's whole length. Time in doubt does not count, so a fault that
// begins during the soak belongs to it.
func (s *Soak) HasPassed() bool { return s.Length > 0 && s.WellFor >= s.Length }

// Pause prepares for a long time without looks. Restarts before and during that time will not add up to a loop.
func (s *Soak) Pause() {
	s.Restarts, s.last = nil, nil
	s.failed = 0
}

// Broken returns the workloads that have stopped or keep restarting.
func (s *Soak) Broken() (all []workloads.Workload) {
	for _, name := range slices.Concat(s.down, s.looping()) {
		if w, ok := s.seen.All[name]; ok {
			all = append(all, w)
		}
	}
	return all
}

func (s *Soak) looping() (names []string) {
	for name, n := range s.Restarts {
		if n >= loopRestarts {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (s *Soak) lookAtWorkloads(ctx context.Context) error {
	if s.Before == nil {
		if err := s.fromOld(ctx); err != nil {
			return err
		}
	}
	now, err := s.Before.Look(ctx, s.Machine)
	if err != nil {
		return err
	}
	if now.EngineErr != nil {
		s.findDown(now) // the engine's service may have crashed
		return now.EngineErr
	}
	if !s.Looked {
		s.takeFirstLook(now)
	}
	s.countRestarts(now.Restarts())
	s.findDown(now)
	if len(s.down) > 0 {
		return fmt.Errorf("services have stopped: %s", strings.Join(s.down, ", "))
	}
	return nil
}

// takeFirstLook adapts what is expected to what the change has done.
func (s *Soak) takeFirstLook(now workloads.Snapshot) {
	s.Looked = true
	s.Before.Add(now)
	if s.Starting.IsZero() {
		s.Before.ForgetHabits(now)
	}
	for name, was := range s.Before.Daemons {
		if s.MayStop && was.Engine != "" && s.Before.FateOf(name, now) == workloads.Stopped {
			s.Before.Excuse(name)
		}
	}
}

// findDown notes the workloads that have failed since the change, or have stopped although they are enabled. One
// that is not enabled may have been stopped by a reboot, or may have done its work.
func (s *Soak) findDown(now workloads.Snapshot) {
	s.seen = now
	s.down = nil
	replacing := map[string]time.Time{}
	for _, name := range slices.Sorted(maps.Keys(now.All)) {
		w, fate := now.All[name], s.Before.FateOf(name, now)
		switch {
		case w.Failed && s.Before.IsUnstable(name):
		case fate == workloads.Died || fate == workloads.NewFailure:
			s.down = append(s.down, name)
		case fate != workloads.Stopped || !w.Enabled:
		case w.IsLeftToAgent() && !s.Starting.IsZero(): // nothing starts it after a power cut or a reboot by hand
		case w.Engine == "":
			s.down = append(s.down, name)
		case s.replacing[name].IsZero():
			replacing[name] = time.Now()
		default:
			replacing[name] = s.replacing[name]
			if time.Since(replacing[name]) >= replaceTime {
				s.down = append(s.down, name)
			}
		}
	}
	s.replacing = replacing
}

// countRestarts adds the restarts since the previous look.
func (s *Soak) countRestarts(now map[string]int) {
	if s.last == nil {
		s.last = now
	}
	if s.Restarts == nil {
		s.Restarts = map[string]int{}
	}
	for name, restarts := range now {
		if more := restarts - s.last[name]; more > 0 && !s.Before.IsUnstable(name) {
			if s.Restarted = time.Now(); s.Restarted.After(s.Starting) { // at boot, it may only lack its database
				s.Restarts[name] += more
			}
		}
	}
	s.last = now
}
