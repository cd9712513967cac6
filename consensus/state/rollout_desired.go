package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Assignments returns the current assignments, each with its number of agents. An assignment says which version of an
// artifact some agents should have. The result is sorted by artifact, and then from newest to oldest.
func (m *Machine) Assignments() []api.Assignment { return m.AssignmentsIn(nil) }

// AssignmentsIn is like Assignments, but counts only the agents in a scope. A nil scope means all agents.
func (m *Machine) AssignmentsIn(scope *api.Selector) []api.Assignment {
	m.mu.RLock()
	defer m.mu.RUnlock()
	own := m.index.selectAgents(*cmp.Or(scope, &api.Selector{All: true}))
	var out []api.Assignment
	// taken holds the agents for which a newer version is already listed. The key is the artifact; for patch sets, the
	// key also has the version.
	taken := map[[2]string]*roaring.Bitmap{}
	for _, a := range m.index.assignments {
		key := [2]string{a.row.Artifact}
		if a.isPatchSet() {
			key[1] = a.row.Version
		}
		taken[key] = cmp.Or(taken[key], roaring.New())
		agents := roaring.AndNot(roaring.And(own, m.index.coveredAgents(a)), taken[key])
		taken[key].Or(agents)
		if !a.row.Withdrawn && (!agents.IsEmpty() || (m.index.appliesToNewAgents(a) && m.index.isInScope(a.row.Selector, scope))) {
			one := a.row.toAPIAssignment()
			one.Agents = int(agents.GetCardinality())
			out = append(out, one)
		}
	}
	return out
}

// appliesToNewAgents reports whether an agent that enrolled now and matched the selector would get the assigned
// version.
func (x *index) appliesToNewAgents(a *assignment) bool {
	return a.takesLaterMachines() && !a.isFullyRolledBack() && !x.isSuperseded(a)
}

func (r *assignmentRow) toAPIAssignment() api.Assignment {
	return api.Assignment{
		Artifact: r.Artifact, Version: r.Version, Selector: r.Selector,
		Rollout: r.Rollout, CreatedBy: r.CreatedBy, Since: r.Since, Complete: r.Open,
	}
}

// DesiredVersions returns the versions that an agent should have, each compared with the installed version. If
// differing is set, only the versions that the agent lacks are returned. Every poll calls DesiredVersions, so it reads
// the store only if a version differs.
func (m *Machine) DesiredVersions(agentID string, installed []api.Installed, differing bool) []api.Desired {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok || len(m.index.assignments) == 0 {
		return nil
	}
	var out []api.Desired
	add := func(d api.Desired, a *assignment) {
		if !m.index.explainRollback(&d, ordinal) {
			if a == nil {
				return
			}
			m.index.explainMissingVersion(&d, a, ordinal)
		}
		m.holdAfterRestore(&d)
		out = append(out, d)
	}
	m.index.eachAssigned(ordinal, func(a *assignment) {
		i := slices.IndexFunc(installed, func(in api.Installed) bool { return in.Name == a.row.Artifact })
		has := i >= 0 && installed[i].Version == a.row.Version && installed[i].SHA256 != ""
		d := api.Desired{Assignment: a.row.toAPIAssignment()}
		if i >= 0 {
			d.Installed = installed[i].Version
			d.Damaged = installed[i].SHA256 == ""
		}
		if a.isPatchSet() && m.index.rolledBackAssignment(ordinal, d.Artifact, d.Installed) == nil {
			out = append(out, m.desiredSets(a, ordinal, d.Installed, differing)...)
			if has && m.index.hasLostSet(a, ordinal) {
				has = false
				d.Damaged = true
			}
			if !has && m.stillHasSet(a, ordinal, &d) {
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
		if m.index.assignmentFor(ordinal, in.Name) == nil {
			add(api.Desired{Assignment: api.Assignment{Artifact: in.Name}, Installed: in.Version}, nil)
		}
	}
	return out
}

// explainRollback reports whether an agent still has a version that it should have rolled back. If so, explainRollback
// records in d that the rollback is due, or why the rollback must wait.
func (x *index) explainRollback(d *api.Desired, ordinal uint32) bool {
	a := x.rolledBackAssignment(ordinal, d.Artifact, d.Installed)
	if a == nil {
		return false
	}
	d.Undo = true
	d.Due = true
	if d.Rollout == "" {
		d.Rollout = a.row.Rollout
	}
	if r := x.conflictingRollout(ordinal, a); r != nil {
		d.Due = false
		d.Command = api.CommandID(r.row.ID, x.agents[ordinal].id)
		d.Reason = "its command is not finished"
	} else {
		setDueOrWait(d, x.verdict(candidate{ordinal: ordinal, assignment: a, undoes: true}))
	}
	return true
}

// setDueOrWait marks a desired version as due if there is no reason to wait. Otherwise it records the reason.
func setDueOrWait(d *api.Desired, why api.Wait) {
	d.Due = why.Code == ""
	if !d.Due {
		d.Wait = &why
		d.Reason = why.Reason
	}
}

// explainMissingVersion records in d why an agent does not have its assigned version, or that the install is due.
func (x *index) explainMissingVersion(d *api.Desired, a *assignment, ordinal uint32) {
	switch r := x.conflictingRollout(ordinal, a); {
	case r != nil:
		d.Command = api.CommandID(r.row.ID, x.agents[ordinal].id)
		d.Reason = "its command is not finished"
		if r.state != api.RolloutRunning {
			d.Reason = "its rollout is " + string(r.state)
		}
	case a.failed.Contains(ordinal):
		d.Failed = true
		d.Reason = "the install failed"
	default:
		setDueOrWait(d, x.verdict(candidate{ordinal: ordinal, assignment: a}))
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

// StillAssigns reports whether machines that lack a rollout's version still get that version. For a paused or halted
// rollout, it reports whether they would get the version after a resume.
func (m *Machine) StillAssigns(rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.stoppableAssignment(&rolloutRow{ID: rolloutID, Kind: api.KindInstall})
	return a != nil && !m.index.isSuperseded(a) && !a.isFullyRolledBack()
}

// AssignsAgentUpdate reports whether a rollout has assigned a version of the RedFlag agent itself.
func (m *Machine) AssignsAgentUpdate(rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	return a != nil && a.row.OfAgent
}

// ReachedOnlyOtherArchitectures reports whether a rollout has so far reached only machines whose CPU architecture
// differs from arch. Machines on which the rollout failed are ignored. The result is false if no machine is left.
func (m *Machine) ReachedOnlyOtherArchitectures(rolloutID, arch string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	if a == nil {
		return false
	}
	same := m.index.selectAgents(api.Selector{Labels: map[string]string{api.LabelArch: arch}})
	reached := roaring.AndNot(a.reached, a.failed)
	if reached.Intersects(same) {
		return false
	}
	reached.And(m.index.all)
	for it := reached.Iterator(); it.HasNext(); {
		// An agent may have enrolled without this label. Its architecture is then not known.
		if m.index.rows[it.Next()].Agent.Labels[api.LabelArch] != "" {
			return true
		}
	}
	return false
}
