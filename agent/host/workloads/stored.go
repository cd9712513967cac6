package workloads

// DeriveUnstable completes a record that an agent up to 1.1.0 has written for a patch set. That has the restarts only in Daemons.
func (r *Record) DeriveUnstable() {
	if r.Unstable == nil {
		r.Unstable = map[string]int{}
	}
	for name, w := range r.Daemons {
		if w.Restarts >= habitualRestarts {
			r.Unstable[name] = w.Restarts
		}
	}
}

// ByID returns the container with an ID. Agents up to 1.1.0 have recorded those.
func (s Snapshot) ByID(id string) (Workload, bool) {
	for _, w := range s.All {
		if w.id == id && id != "" {
			return w, true
		}
	}
	return Workload{}, false
}
