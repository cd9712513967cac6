package waits

import "redflag/api"

// LeastFree is the free disk space in bytes below which a machine is degraded.
const LeastFree = 16 << 20

// ReadinessFor returns a machine's readiness as it counts for a kind of command. A full disk does not hold up a rollback:
// the bad version may have filled it, and only the agent knows whether the rollback needs room. r may be nil.
func ReadinessFor(kind api.Kind, r *api.Readiness) *api.Readiness {
	if kind != api.KindRollback || r == nil || !r.DiskFull {
		return r
	}
	rest := *r
	rest.Degraded = ""
	return &rest
}
