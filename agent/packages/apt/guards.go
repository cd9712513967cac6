package apt

import (
	"context"

	"redflag/agent/packages/debian"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// keepUnsafe keeps back the updates that would endanger the boot, and plans again without them. An install that has
// begun must be finished all the same.
func (j *job) keepUnsafe(ctx context.Context) error {
	if j.Back || len(j.Begun) > 0 {
		return nil
	}
	reasons, err := debian.Unsafe(ctx, j.System, j.database(), j.plan)
	if err != nil || len(reasons) == 0 {
		return err
	}
	for _, c := range j.plan.Changes {
		if reason := reasons[c]; reason != "" && !patchset.Has(j.refused, c) {
			j.plan.KeepBack(c, api.KeptOther, reason)
			j.refused = append(j.refused, c)
		}
	}
	return j.planWithoutRefused(ctx)
}
