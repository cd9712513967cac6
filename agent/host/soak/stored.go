package soak

import (
	"context"

	"redflag/agent/host/workloads"
)

// oldRecord is what agents up to 1.1.0 have stored instead of Record.Before. The change can be an update of the agent, so
// this agent continues the soak that such an agent has begun.
type oldRecord struct {
	Failed []string `json:"failed,omitempty"`
	// Unstable has containers by their IDs if such an agent has written it.
	Unstable map[string]int `json:"unstable,omitempty"`
	Daemons  []string       `json:"daemons,omitempty"`
	Engines  []string       `json:"engines,omitempty"`
}

// fromOld derives Before from the oldRecord.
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
