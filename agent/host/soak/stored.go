package soak

import (
	"context"
	"maps"
	"slices"

	"redflag/agent/host/workloads"
)

// oldRecord is what agents up to 1.1.0 have instead of Record.Before. The change can be an update of the agent, or its
// rollback, so each version continues the soak that the other has begun.
type oldRecord struct {
	Failed []string `json:"failed,omitempty"`
	// Unstable has containers by their IDs if such an agent has written it.
	Unstable map[string]int `json:"unstable,omitempty"`
	Daemons  []string       `json:"daemons,omitempty"`
	Engines  []string       `json:"engines,omitempty"`
}

func toOld(r *workloads.Record) oldRecord {
	old := oldRecord{Failed: r.Failed, Unstable: maps.Clone(r.Unstable), Engines: r.Engines}
	for _, name := range slices.Sorted(maps.Keys(r.Daemons)) {
		if r.Daemons[name].Engine == "" {
			old.Daemons = append(old.Daemons, name)
		}
	}
	return old
}

// fromOld sets Before.
func (s *Soak) fromOld(ctx context.Context) error {
	r := &workloads.Record{Daemons: map[string]workloads.Workload{}, Failed: s.Failed, Unstable: map[string]int{}, Engines: s.Engines}
	for _, name := range s.Daemons {
		var w workloads.Workload
		w.Name = name
		r.Daemons[name] = w
	}
	now, err := r.Look(ctx, s.Machine)
	if err != nil {
		return err
	}
	if now.EngineErr != nil {
		return now.EngineErr
	}
	for name, restarts := range s.Unstable {
		if container, ok := now.ByID(name); ok {
			name = container.Name
		}
		r.Unstable[name] = restarts
	}
	s.Before = r
	return nil
}
