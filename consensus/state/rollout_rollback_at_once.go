package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// goesBackAtOnce reports whether a machine begins its command of a rollback outside of its maintenance window. A broken
// machine does, because the window protects nothing there, unless the operator has given the rollback windows of its own.
// The answer changes no row.
func (x *index) goesBackAtOnce(r *rolloutRow, ordinal uint32) bool {
	if r.Kind != api.KindRollback || len(r.Plan.Windows) > 0 {
		return false
	}
	d, down := x.down.rows[r.Artifact][ordinal]
	return r.Plan.AtOnce || (down && d.isCertain()) || slices.ContainsFunc(x.assignments, func(a *assignment) bool {
		return a.row.Artifact == r.Artifact && a.row.Version == r.Undoes && a.failed.Contains(ordinal)
	})
}

// goingBackAtOnce returns those of some agents for which goesBackAtOnce holds.
func (x *index) goingBackAtOnce(r *rolloutRow, agents *roaring.Bitmap) *roaring.Bitmap {
	out := roaring.New()
	if r.Kind != api.KindRollback || len(r.Plan.Windows) > 0 {
		return out
	}
	if r.Plan.AtOnce {
		return agents.Clone()
	}
	for ordinal, d := range x.down.rows[r.Artifact] {
		setMembership(out, ordinal, d.isCertain())
	}
	for _, a := range x.assignments {
		if a.row.Artifact == r.Artifact && a.row.Version == r.Undoes {
			out.Or(a.failed)
		}
	}
	out.And(agents)
	return out
}

// isCertain reports whether the machine is known to be broken. A machine that was only silent may be well.
func (d brokenRow) isCertain() bool { return d.Unhealthy || !d.Lost }

// GoingBackAtOnce returns the members of a new rollout that would begin it outside of their maintenance windows, because
// it is a rollback.
func (m *Machine) GoingBackAtOnce(e CreateRollout, members *roaring.Bitmap) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var of rolloutRow
	if e.RollbackOf != "" {
		m.readLocked(idKey(keyRollout, e.RollbackOf), &of)
	}
	return m.index.goingBackAtOnce(&rolloutRow{Kind: e.Kind, Artifact: e.Artifact, Undoes: of.Version, Plan: e.plan()}, members)
}
