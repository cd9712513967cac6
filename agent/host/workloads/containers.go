package workloads

import "slices"

// dockerUnit is the service of Docker's engine.
const dockerUnit = "docker.service"

// findStarter notes what starts a container after a reboot. unitName is the service that has created the container, or "".
func (s Snapshot) findStarter(w *Workload, unitName string) {
	unit := s.All[unitName]
	docker, hasUnit := s.All[dockerUnit]
	switch {
	case unit.Enabled || unit.Running:
		w.Enabled = unit.Enabled
		w.Task = w.Task || unit.OnDemand
	case w.Task:
	case w.Engine == "docker": // a socket starts the engine only when somebody uses it
		w.Enabled = !hasUnit || (docker.Enabled && !docker.BySocket)
	default:
		w.Enabled, w.byAgent = true, true
	}
}

// IsLeftToAgent reports whether a container may stay down after a boot unless the agent starts it. Podman has no daemon to keep a
// restart policy. Its podman-restart.service is often disabled, and in most versions ignores unless-stopped.
func (w Workload) IsLeftToAgent() bool { return w.byAgent }

// LeftToAgent returns the running containers that the agent has to start after a reboot, sorted.
func (s Snapshot) LeftToAgent() (names []string) {
	for _, w := range s.All {
		if w.byAgent && w.Running {
			names = append(names, w.Container())
		}
	}
	slices.Sort(names)
	return names
}
