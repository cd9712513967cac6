package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Assignments returns the assignments in force, with the number of agents of each. They are
// sorted by artifact, and the newest comes first.
func (m *Machine) Assignments() []api.Assignment { return m.AssignmentsIn(nil) }

// AssignmentsIn is Assignments for the agents of a scope, which is nil for all.
func (m *Machine) AssignmentsIn(scope *api.Selector) []api.Assignment {
	m.mu.RLock()
	defer m.mu.RUnlock()
	own := m.index.selected(*cmp.Or(scope, &api.Selector{All: true}))
	var out []api.Assignment
	taken := map[[2]string]*roaring.Bitmap{} // the agents of newer assignments, by artifact, and for patch sets by version
	for _, a := range m.index.assignments {
		key := [2]string{a.row.Artifact}
		if a.addsUp() {
			key[1] = a.row.Version
		}
		taken[key] = cmp.Or(taken[key], roaring.New())
		agents := roaring.AndNot(roaring.And(own, m.index.covered(a)), taken[key])
		taken[key].Or(agents)
		if !a.row.Withdrawn && (!agents.IsEmpty() || (m.index.awaitsAgents(a) && m.index.inside(a.row.Selector, scope))) {
			one := a.row.public()
			one.Agents = int(agents.GetCardinality())
			out = append(out, one)
		}
	}
	return out
}

// awaitsAgents reports whether an assignment would apply to an agent that enrolled now.
func (x *index) awaitsAgents(a *assignment) bool {
	return a.inForce() && !a.rolledBack() && !x.superseded(a)
}

func (r *assignmentRow) public() api.Assignment {
	return api.Assignment{
		Artifact: r.Artifact, Version: r.Version, Selector: r.Selector,
		Rollout: r.Rollout, CreatedBy: r.CreatedBy, Since: r.Since, Complete: r.Open,
	}
}

// Desired returns the versions that are assigned to an agent, compared with those that it
// has installed. With differing it returns only those that the agent does not have. Unless one
// differs it reads memory only, because every poll calls it.
func (m *Machine) Desired(agentID string, installed []api.Installed, differing bool) []api.Desired {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok || len(m.index.assignments) == 0 {
		return nil
	}
	var out []api.Desired
	add := func(d api.Desired, a *assignment) {
		if m.Level() < levelRollbacks || !m.index.undo(&d, ordinal) {
			if a == nil {
				return
			}
			m.index.explain(&d, a, ordinal)
		}
		m.holdAfterRestore(&d)
		out = append(out, d)
	}
	m.index.eachAssigned(ordinal, func(a *assignment) {
		i := slices.IndexFunc(installed, func(in api.Installed) bool { return in.Name == a.row.Artifact })
		has := i >= 0 && installed[i].Version == a.row.Version && installed[i].SHA256 != ""
		d := api.Desired{Assignment: a.row.public()}
		if i >= 0 {
			d.Installed, d.Damaged = installed[i].Version, installed[i].SHA256 == ""
		}
		if a.addsUp() && m.index.undone(ordinal, d.Artifact, d.Installed) == nil {
			out = append(out, m.desiredSets(a, ordinal, d.Installed, differing)...)
			if has && m.index.hasLost(a, ordinal) {
				has = false
				d.Damaged = true
			}
			if !has && m.keepsSet(a, ordinal, &d) {
				has = true
				d.Installed = d.Version
				d.Damaged = false
			}
		}
		if !has {
			add(d, a)
		} else if !differing {
			out = append(out, d)
		}
	})
	for _, in := range installed { // add the artifacts that have no assigned version
		if m.index.assigned(ordinal, in.Name) == nil {
			add(api.Desired{Assignment: api.Assignment{Artifact: in.Name}, Installed: in.Version}, nil)
		}
	}
	return out
}

// undo reports whether the agent's installed version was rolled back for that agent. It records in d
// how the agent rolls back.
func (x *index) undo(d *api.Desired, ordinal uint32) bool {
	a := x.undone(ordinal, d.Artifact, d.Installed)
	if a == nil {
		return false
	}
	d.Undo, d.Due = true, true
	if d.Rollout == "" {
		d.Rollout = a.row.Rollout
	}
	if r := x.commanded(ordinal, a); r != nil {
		d.Due, d.Command, d.Reason = false, api.CommandID(r.row.ID, x.agents[ordinal].id), "its command is not finished"
	} else {
		noteVerdict(d, x.verdict(candidate{ordinal: ordinal, assignment: a, undoes: true}))
	}
	return true
}

// noteVerdict records whether an agent may get a follow-up.
func noteVerdict(d *api.Desired, why api.Wait) {
	d.Due = why.Code == ""
	if !d.Due {
		d.Wait, d.Reason = &why, why.Reason
	}
}

// explain says why an agent does not have its assigned version.
func (x *index) explain(d *api.Desired, a *assignment, ordinal uint32) {
	switch r := x.commanded(ordinal, a); {
	case r != nil:
		d.Command, d.Reason = api.CommandID(r.row.ID, x.agents[ordinal].id), "its command is not finished"
		if r.state != api.RolloutRunning {
			d.Reason = "its rollout is " + string(r.state)
		}
	case a.failed.Contains(ordinal):
		d.Failed, d.Reason = true, "the install failed"
	default:
		noteVerdict(d, x.verdict(candidate{ordinal: ordinal, assignment: a}))
	}
}

// AssignedVersions returns the versions of an artifact that are assigned, and those that rollbacks
// would return to. The version of the newest assignment comes first.
func (m *Machine) AssignedVersions(artifact string) (versions []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.assignments {
		if a.row.Artifact == artifact && !a.row.Withdrawn && !slices.Contains(versions, a.row.Version) {
			versions = append(versions, a.row.Version)
		}
	}
	return versions
}

// Steers reports whether a rollout has an assignment that still brings its version to machines, or would after a resume.
func (m *Machine) Steers(rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.switchOf(&rolloutRow{ID: rolloutID, Kind: api.KindInstall})
	return a != nil && !m.index.superseded(a) && !a.rolledBack()
}

// AssignsAgent reports whether a rollout has assigned a version of the agent.
func (m *Machine) AssignsAgent(rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	return a != nil && a.row.OfAgent
}

// OnlyOtherArchitectures reports whether the machines that a rollout's assignment has reached without a failure
// are all of other architectures than arch. It returns false if there are none.
func (m *Machine) OnlyOtherArchitectures(rolloutID, arch string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	if a == nil {
		return false
	}
	same := m.index.selected(api.Selector{Labels: map[string]string{api.LabelArch: arch}})
	reached := roaring.AndNot(a.reached, a.failed)
	if reached.Intersects(same) {
		return false
	}
	reached.And(m.index.all)
	for it := reached.Iterator(); it.HasNext(); {
		if m.index.rows[it.Next()].Agent.Labels[api.LabelArch] != "" { // the first agents have enrolled without it
			return true
		}
	}
	return false
}
