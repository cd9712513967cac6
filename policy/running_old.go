package policy

import (
	"context"
	"slices"

	"redflag/api"
	"redflag/policy/drafting"
)

// repeatedWithoutBlocks is repeated for a cluster below protocol.LevelBlocks, which does not know what its sets contain.
// It returns the policy's last set if a draft adds nothing to it. That set may wait for a window, or for machines that
// are off, or a person has taken it back. If it has failed or was kept back, a new one is another try.
func (r *run) repeatedWithoutBlocks(ctx context.Context, draft *drafting.Draft) string {
	if len(r.rollouts) == 0 || r.rollouts[0].Selector.String() != r.Approval.Machines.String() {
		return ""
	}
	last := &r.rollouts[0]
	set, err := r.readSet(ctx, last.Version)
	if err != nil || !hasAll(set, draft) {
		return ""
	}
	takenBack := last.State == api.RolloutCancelled || last.State == api.RolloutDone && last.Reason != ""
	switch {
	case takenBack && slices.ContainsFunc(set.Packages, func(p api.PatchPackage) bool { return r.Approval.Rule.Excludes(p.Name) }):
		return ""
	case takenBack:
		r.Warn("the missing updates are those of "+last.Version+", which was aborted or rolled back",
			"leave out the bad package with except:, or roll out that set again")
	case last.State.Ended() && last.Failures()+last.Counts[api.StateKeptBack] > 0:
		return ""
	}
	return last.Version
}
