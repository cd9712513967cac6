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
	// habitRestarts is the number of restarts before a change from which further ones say nothing about it.
	habitRestarts = 3
)

// Machine is what a soak looks at.
type Machine interface {
	Services(ctx context.Context, named ...string) (map[string]system.Service, error)
	Containers(ctx context.Context) (map[string]system.Container, error)
}

// Record is what must survive a restart of the agent or the machine.
type Record struct {
	// Unstable has the services and the IDs of the containers that kept restarting before the change.
	Unstable []string `json:"unstable,omitempty"`
	// Daemons has the services that ran when the soak began. It is nil before the first look.
	Daemons map[string]system.Service `json:"daemons"`
	// Problem says why the machine has failed the soak. It is final.
	Problem string `json:"problem,omitempty"`
}

// Before looks at a machine that is about to change. What cannot be seen is not excused.
func Before(ctx context.Context, m Machine) *Record {
	r := &Record{}
	services, _ := m.Services(ctx)
	containers, _ := m.Containers(ctx)
	for id, w := range workloads(services, containers) {
		if w.restarts >= habitRestarts {
			r.Unstable = append(r.Unstable, id)
		}
	}
	return r
}

// Soak is the soak of one change. It is not safe for concurrent use.
type Soak struct {
	Record
	Machine Machine
	// Check runs the health checks of the change.
	Check func(context.Context) error
	// Starting is the time until which problems do not count, because the machine may have just booted.
	Starting time.Time

	last      map[string]workload // at the previous look
	restarts  map[string]int      // since the first look
	restarted time.Time
	failed    int // looks in a row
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
		s.failed, s.Starting = 0, time.Time{}
	case time.Now().After(s.Starting):
		s.failed++
	}
	if s.failed >= failedLooks && s.Problem == "" {
		s.Problem = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return err == nil && s.Problem == "" && time.Since(s.restarted) >= restartDoubt
}

func (s *Soak) lookAtWorkloads(ctx context.Context) error {
	services, err := s.Machine.Services(ctx, slices.Collect(maps.Keys(s.Daemons))...)
	if err != nil {
		return fmt.Errorf("systemd does not answer: %w", err)
	}
	containers, err := s.Machine.Containers(ctx)
	if err != nil {
		return fmt.Errorf("the container engine does not answer: %w", err)
	}
	if s.Daemons == nil {
		s.Daemons = map[string]system.Service{}
		for _, service := range services {
			if service.Running && service.Daemon() && !slices.Contains(s.Unstable, service.Name) {
				s.Daemons[service.Name] = service
			}
		}
	}
	s.countRestarts(workloads(services, containers))
	var down []string
	for name, was := range s.Daemons {
		// A service that is not enabled may have been stopped by a reboot, or may have done its work.
		if now := services[name]; now.Down() && (was.Enabled || now.Failed) {
			down = append(down, name)
		}
	}
	if len(down) > 0 {
		return fmt.Errorf("services have stopped: %s", strings.Join(slices.Sorted(slices.Values(down)), ", "))
	}
	return nil
}

// countRestarts adds the restarts since the previous look, and sets Problem if they are a loop.
func (s *Soak) countRestarts(now map[string]workload) {
	if s.restarts == nil {
		s.last, s.restarts = now, map[string]int{}
	}
	for _, id := range slices.Sorted(maps.Keys(now)) {
		w := now[id]
		if more := w.restarts - s.last[id].restarts; more > 0 && !slices.Contains(s.Unstable, id) {
			s.restarts[id] += more
			s.restarted = time.Now()
		}
		if n := s.restarts[id]; n >= loopRestarts {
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
