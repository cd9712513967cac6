package workloads

import "slices"

// DockerUnit is the service of Docker's engine.
const DockerUnit = "docker.service"

// findStarter notes what starts a container after a reboot. unitName is the service that has created the container, or "".
func (s Snapshot) findStarter(w *Workload, unitName string) {
	unit := s.All[unitName]
	docker, hasUnit := s.All[DockerUnit]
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

// LeftToAgent returns the running containers that the agent has to start after a reboot, sorted. These are Podman's, which has no
// daemon to keep their restart policy. Its podman-restart.service is often disabled, and in most versions ignores unless-stopped.
func (s Snapshot) LeftToAgent() (names []string) {
	for _, w := range s.All {
		if w.byAgent && w.Running {
			names = append(names, w.Container())
		}
	}
	slices.Sort(names)
	return names
}
