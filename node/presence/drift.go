package presence

import (
	"slices"

	"redflag/api"
	"redflag/trust"
)

// DriftOf returns the entry of all for an assignment, or a new entry if there is none. The wait between two
// follow-ups belongs to one assignment: another version, or a rollback, need not wait.
func DriftOf(all []api.Drift, d *api.Desired) api.Drift {
	fresh := api.Drift{Artifact: d.Artifact}
	if !d.Undo {
		fresh.Rollout = d.Rollout
	}
	if i := slices.IndexFunc(all, func(have api.Drift) bool { return SameDrift(have, fresh) }); i >= 0 {
		return all[i]
	}
	return fresh
}

// SameDrift reports whether two entries are about the same assignment.
func SameDrift(a, b api.Drift) bool { return a.Artifact == b.Artifact && a.Rollout == b.Rollout }

// IsNewer reports whether the agent has a newer version than the assigned one. Only a rollback
// may replace a newer version. Patch sets have no order: machines compare their packages.
func IsNewer(d *api.Desired) bool {
	if d.Installed == "" || d.Artifact == api.PatchesArtifact {
		return false
	}
	order, err := trust.CompareVersions(d.Installed, d.Version)
	return err == nil && order > 0
}
