// Package workloads knows what was working on a machine before a change, and what has become of it. A workload is a
// service or a container. The checks after an install, the soak, the clean-up and the reboot all use one Record.
//
// The package must never change the machine, nor decide what follows from a loss.
package workloads

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/system"
	"redflag/internal/base/backoff"
)

// containerPrefix begins the name of a container's workload. No unit has a space in its name.
const containerPrefix = "container "

// bootTime limits AwaitBoot, because some services never finish starting.
const bootTime = time.Minute

// Machine is what has workloads.
type Machine interface {
	Services(ctx context.Context, named ...string) (map[string]system.Service, error)
	Containers(ctx context.Context, expected ...string) (map[string]system.Container, error)
}

// Workload is a service, a socket, or a container in the terms of a service. Its name is like "web.service" or "container db".
// A container is Enabled if its engine, its unit or the agent starts it after the agent's reboot.
type Workload struct {
	system.Service

	// Engine is that of a container, and empty for a service.
	Engine string `json:"engine,omitempty"`
	// Artifact is that of a container of a published Compose project.
	Artifact string `json:"-"`
	// Added means that the workload was first seen running after the change.
	Added bool `json:"added,omitempty"`

	id   string // of a container
	gone bool   // a container is missing, and so are all others of its engine

	exitCode int  // of a container
	byAgent  bool // see IsLeftToAgent
}

// stoppedBySignal are the exit codes of a container that SIGINT, SIGKILL or SIGTERM has ended.
var stoppedBySignal = []int{130, 137, 143}

// IsStopped reports whether a workload is down without an error, as after a person has stopped it. A container that no
// policy restarts shows its error only in its exit code.
func (w Workload) IsStopped() bool {
	hasCrashed := w.Task && w.exitCode != 0 && !slices.Contains(stoppedBySignal, w.exitCode)
	return !w.Running && (!w.Failed || w.EndedWell) && !hasCrashed
}

// Container returns the engine's name for a container.
func (w Workload) Container() string { return strings.TrimPrefix(w.Name, containerPrefix) }

// ContainerName returns the name of a container's workload.
func ContainerName(container string) string { return containerPrefix + container }

// isConsole reports whether the workload is a login prompt, which starts on demand and again after each logout.
func (w Workload) isConsole() bool { return w.Engine == "" && strings.Contains(w.Name, "getty") }

// Snapshot is the result of one look at a machine.
type Snapshot struct {
	// All has the workloads by each of their names.
	All map[string]Workload
	// EngineErr says why a container engine has not answered. Its containers then count as stopped.
	EngineErr error
}

// Look looks at the machine. The snapshot also says what has become of the record's daemons if they are no longer there.
func (r *Record) Look(ctx context.Context, m Machine) (Snapshot, error) {
	now, err := r.lookAtServices(ctx, m)
	if err != nil {
		return now, err
	}
	containers, err := m.Containers(ctx, r.Engines...)
	if err != nil {
		now.EngineErr = fmt.Errorf("the container engine does not answer: %w", err)
	}
	docker, hasUnit := now.All[dockerUnit]
	hasContainers := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(containers)) {
		w := ofContainer(id, containers[id])
		now.findStarter(&w, containers[id].Unit)
		now.All[w.Name] = w
		hasContainers[w.Engine] = true
	}
	for name, was := range r.Daemons {
		if _, found := now.All[name]; found || was.Engine == "" {
			continue
		}
		w := Workload{Service: system.Service{Name: name, Enabled: was.Enabled}, Engine: was.Engine}
		engineOff := now.EngineErr != nil || (was.Engine == "docker" && hasUnit && !docker.Running)
		w.Removed = !engineOff
		w.gone = !engineOff && !hasContainers[was.Engine]
		now.All[name] = w
	}
	return now, nil
}

func (r *Record) lookAtServices(ctx context.Context, m Machine) (Snapshot, error) {
	var named []string
	for name, w := range r.Daemons {
		if w.Engine == "" {
			named = append(named, name)
		}
	}
	now := Snapshot{All: map[string]Workload{}}
	services, err := m.Services(ctx, named...)
	if err != nil {
		return now, fmt.Errorf("systemd does not answer: %w", err)
	}
	for name, s := range services {
		now.All[name] = Workload{Service: s}
	}
	return now, nil
}

// notStarted are the exit codes that an engine gives to a container which it could not start. Without such a code or
// an error, a container that should always restart stays down only if somebody has stopped it.
var notStarted = []int{125, 126, 127, 128}

// ofContainer describes a container as a service. It goes by its name, because Compose replaces the ID.
func ofContainer(id string, c system.Container) Workload {
	w := Workload{Engine: c.Engine, Artifact: c.Artifact, id: id, exitCode: c.ExitCode}
	w.Name = ContainerName(c.Name)
	w.Restarts = c.Restarts
	w.Task = !c.Permanent
	switch {
	case c.Status == "running" || c.Status == "paused":
		w.Running = true
	case c.Status == "restarting" && c.ExitCode == 0: // it has done its work, and does it again
		w.Running = true
	case c.Status == "restarting":
		w.Failed = true
		w.Retrying = true
	default:
		w.Failed = c.Status == "dead" || c.HasError || slices.Contains(notStarted, c.ExitCode)
	}
	return w
}

// Booting reports whether systemd is still starting services for the first time.
func (s Snapshot) Booting() bool {
	for _, w := range s.All {
		if w.Starting && w.Restarts == 0 {
			return true
		}
	}
	return false
}

// AwaitBoot returns once systemd has started its services, and at the latest after bootTime.
func AwaitBoot(ctx context.Context, m Machine) {
	ctx, cancel := context.WithTimeout(ctx, bootTime)
	defer cancel()
	for {
		now, _ := new(Record).lookAtServices(ctx, m) // the checks report a systemd that does not answer
		if !now.Booting() || !backoff.Sleep(ctx, time.Second) {
			return
		}
	}
}

// Restarts returns how often each workload has restarted by itself, for those of which that may be a loop.
func (s Snapshot) Restarts() map[string]int {
	all := map[string]int{}
	for _, w := range s.All {
		if w.Engine != "" || (w.Daemon() && !w.isConsole()) {
			all[w.Name] = w.Restarts
		}
	}
	return all
}
