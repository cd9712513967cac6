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
	broken := down && (d.Unhealthy || !d.Lost) // a machine that was only silent may be well
	return r.Plan.AtOnce || broken || slices.ContainsFunc(x.assignments, func(a *assignment) bool {
		return a.row.Artifact == r.Artifact && a.row.Version == r.Undoes && a.failed.Contains(ordinal)
	})
}

// goingBackAtOnce returns those of some agents for which goesBackAtOnce holds.
func (x *index) goingBackAtOnce(r *rolloutRow, agents *roaring.Bitmap) *roaring.Bitmap {
	out := roaring.New()
	if r.Kind == api.KindRollback {
		for _, ordinal := range agents.ToArray() {
			setMembership(out, ordinal, x.goesBackAtOnce(r, ordinal))
		}
	}
	return out
}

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
