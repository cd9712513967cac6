// Package soak judges whether a machine stays well after a change: its health checks pass, its services
// keep running, and neither services nor containers restart in a loop.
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

	"redflag/agent/system"
)

const (
	// failedLooks is how many looks in a row must find a problem. A single one may have met a restart.
	failedLooks = 3
	// loopRestarts is the number of restarts during a soak that count as a loop.
	loopRestarts = 2
	// restartDoubt is how long after a restart the machine does not count as well: a second one may follow.
	restartDoubt = time.Minute
)

// Machine is what a soak looks at.
type Machine interface {
	Services(ctx context.Context, named ...string) (map[string]system.Service, error)
	Containers(ctx context.Context, expected ...string) (map[string]system.Container, error)
}

// Record is what must survive a restart of the agent or the machine.
type Record struct {
	// At is when the change began.
	At time.Time `json:"at"`
	// Failed has the services that had failed before the change. Unstable has the restarts of the services
	// and containers that kept restarting before it.
	Failed   []string       `json:"failed,omitempty"`
	Unstable map[string]int `json:"unstable,omitempty"`
	// Daemons has the services that ran before the change or at the first look, which sets Looked. Engines has
	// the container engines that had containers then.
	Daemons []string `json:"daemons,omitempty"`
	Engines []string `json:"engines,omitempty"`
	Looked  bool     `json:"looked,omitempty"`
	// Restarts counts the restarts of services and containers since the first look. Restarted is the time of the last.
	Restarts  map[string]int `json:"restarts,omitempty"`
	Restarted time.Time      `json:"restarted,omitzero"`
	// Problem says why the machine has failed the soak. It is final.
	Problem string `json:"problem,omitempty"`
}

// Before looks at a machine that is about to change. What cannot be seen is not excused.
func Before(ctx context.Context, m Machine) *Record {
	r := &Record{At: time.Now(), Unstable: map[string]int{}}
	services, _ := m.Services(ctx)
	containers, _ := m.Containers(ctx)
	r.expect(services, containers)
	for _, s := range services {
		if s.Failed {
			r.Failed = append(r.Failed, s.Name)
		}
	}
	for id, w := range workloads(services, containers) {
		if w.restarts >= system.HabitualRestarts {
			r.Unstable[id] = w.restarts
		}
	}
	return r
}

// expect notes the daemons and engines that have to be there from now on.
func (r *Record) expect(services map[string]system.Service, containers map[string]system.Container) {
	for _, c := range containers {
		if !slices.Contains(r.Engines, c.Engine) {
			r.Engines = append(r.Engines, c.Engine)
		}
	}
	for _, s := range services {
		if s.Running && s.Daemon() && !slices.Contains(r.Daemons, s.Name) {
			r.Daemons = append(r.Daemons, s.Name)
		}
	}
}

// Soak is the soak of one change. It is not safe for concurrent use.
type Soak struct {
	Record
	Machine Machine
	// Check runs the health checks of the change.
	Check func(context.Context) error
	// Starting is the time until which problems do not count, because the machine may have just booted.
	Starting time.Time

	wasWell bool                // since this process began to look
	last    map[string]workload // at the previous look
	down    []string            // the services that had stopped then
	failed  int                 // looks in a row
}

// Look looks at the machine once, and reports whether it is well. If it is not, Problem is set or the
// result is still in doubt.
func (s *Soak) Look(ctx context.Context) (well bool) {
	if s.Problem != "" {
		return false
	}
	err := errors.Join(s.lookAtWorkloads(ctx), s.Check(ctx))
	switch {
	case ctx.Err() != nil:
		return false
	case err == nil:
		s.failed, s.wasWell = 0, true
	case s.wasWell || time.Now().After(s.Starting):
		s.failed++
	}
	if s.failed >= failedLooks && s.Problem == "" {
		s.Problem = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return err == nil && s.Problem == "" && time.Since(s.Restarted) >= restartDoubt
}

// Broken returns the names of the services, and the IDs of the containers, that have stopped or keep restarting.
func (s *Soak) Broken() []string {
	broken := slices.Clone(s.down)
	for id, n := range s.Restarts {
		if n >= loopRestarts {
			broken = append(broken, id)
		}
	}
	return broken
}

func (s *Soak) lookAtWorkloads(ctx context.Context) error {
	services, err := s.Machine.Services(ctx, s.Daemons...)
	if err != nil {
		return fmt.Errorf("systemd does not answer: %w", err)
	}
	containers, err := s.Machine.Containers(ctx, s.Engines...)
	if err != nil {
		return fmt.Errorf("the container engine does not answer: %w", err)
	}
	now := workloads(services, containers)
	if !s.Looked {
		s.Looked = true
		s.expect(services, containers)
		if s.Starting.IsZero() { // without a reboot, a lower count means that the change has restarted it
			maps.DeleteFunc(s.Unstable, func(id string, before int) bool { return now[id].restarts < before })
		}
	}
	s.countRestarts(now)
	s.down = nil
	for name, service := range services {
		if name == service.Name && s.stopped(service) {
			s.down = append(s.down, name)
		}
	}
	if len(s.down) > 0 {
		return fmt.Errorf("services have stopped: %s", strings.Join(slices.Sorted(slices.Values(s.down)), ", "))
	}
	return nil
}

// stopped reports whether a service has failed since the change, or has stopped although it is enabled. One
// that is not enabled may have been stopped by a reboot, or may have done its work.
func (s *Soak) stopped(service system.Service) bool {
	if service.Failed {
		return service.Daemon() && !slices.Contains(s.Failed, service.Name) && s.Unstable[service.Name] == 0
	}
	return service.Enabled && service.Down() && slices.Contains(s.Daemons, service.Name)
}

// countRestarts adds the restarts since the previous look, and sets Problem if they are a loop.
func (s *Soak) countRestarts(now map[string]workload) {
	if s.last == nil {
		s.last = now
	}
	if s.Restarts == nil {
		s.Restarts = map[string]int{}
	}
	for _, id := range slices.Sorted(maps.Keys(now)) {
		w := now[id]
		if more := w.restarts - s.last[id].restarts; more > 0 && s.Unstable[id] == 0 {
			if s.Restarted = time.Now(); s.Restarted.After(s.Starting) { // at boot, it may only lack its database
				s.Restarts[id] += more
			}
		}
		if n := s.Restarts[id]; n >= loopRestarts {
			s.Problem = fmt.Sprintf("%s has restarted %d times", w.name, n)
		}
	}
	s.last = now
}

// workload is a service or a container.
type workload struct {
	name     string
	restarts int
}

// workloads returns the daemons by name and the containers by ID. A console restarts its getty after
// each logout.
func workloads(services map[string]system.Service, containers map[string]system.Container) map[string]workload {
	all := map[string]workload{}
	for _, s := range services {
		if s.Daemon() && !strings.Contains(s.Name, "getty") {
			all[s.Name] = workload{s.Name, s.Restarts}
		}
	}
	for id, c := range containers {
		all[id] = workload{"container " + c.Name, c.Restarts}
	}
	return all
}
