package presence

import (
	"redflag/api"
	"redflag/trust"
)

// DriftOf returns the entry of all for an artifact, or a new entry if there is none.
func DriftOf(all []api.Drift, artifact string) api.Drift {
	for _, d := range all {
		if d.Artifact == artifact {
			return d
		}
	}
	return api.Drift{Artifact: artifact}
}

// IsNewer reports whether the agent has a newer version than the assigned one. Only a rollback
// may replace a newer version. Patch sets have no order: machines compare their packages.
func IsNewer(d *api.Desired) bool {
	if d.Installed == "" || d.Artifact == api.PatchesArtifact {
		return false
	}
	order, err := trust.CompareVersions(d.Installed, d.Version)
	return err == nil && order > 0
}
