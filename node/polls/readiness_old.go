package polls

import (
	"slices"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

const noTrialBoot = "a new kernel gets no trial boot: the agent is too old for that; upgrade the agent"

// withOldRisks adds the risk that an agent below protocol.Releases does not know of. Only a machine with a package
// manager reports its lock.
func withOldRisks(r *api.Readiness, agentProtocol int) *api.Readiness {
	if r == nil || r.PackageLock == nil || agentProtocol >= protocol.Releases {
		return r
	}
	with := *r
	with.NoSafetyNet = append(slices.Clip(r.NoSafetyNet), noTrialBoot)
	return &with
}
