package rollouts

import (
	"context"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// dataCapExpiry is the default expiry of a rollout whose downloads may have to wait for the next billing period.
// With api.DefaultExpiry they would time out, and later waves would never open.
const dataCapExpiry = api.DefaultExpiry + api.Duration(31*24*time.Hour)

// planForDataCaps lengthens the default expiry of a rollout to sites with an allowance, and returns warnings
// about the sites that cannot afford it.
func (ro *Rollouts) planForDataCaps(ctx context.Context, e state.CreateRollout) []string {
	limited, warnings := ro.DataCaps(ctx, api.CreateRolloutRequest{Kind: e.Kind, Artifact: e.Artifact, Version: e.Version, Selector: e.Selector, Plan: *e.Plan})
	if earlier, ok := ro.replica.State().Rollout(e.ID); ok { // a repeated request must give the same entry
		limited = earlier.Plan.Expiry == dataCapExpiry
	}
	if limited {
		awaitDataCap(e.Plan)
	}
	return warnings
}

func awaitDataCap(plan *api.Plan) {
	if plan.Expiry == 0 {
		plan.Expiry = max(dataCapExpiry, api.Duration(plan.RolloutExpiry()))
	}
}
