package rollouts

import (
	"context"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// allowanceExpiry is the default expiry of a rollout whose downloads may have to wait for the next billing period.
// With api.DefaultExpiry they would time out, and later waves would never open.
const allowanceExpiry = api.DefaultExpiry + api.Duration(31*24*time.Hour)

// planForAllowances lengthens the default expiry of a rollout to sites with an allowance, and returns warnings
// about the sites that cannot afford it.
func (ro *Rollouts) planForAllowances(ctx context.Context, e state.CreateRollout) []string {
	limited, warnings := ro.Allowances(ctx, api.CreateRolloutRequest{Kind: e.Kind, Artifact: e.Artifact, Version: e.Version, Selector: e.Selector, Plan: *e.Plan})
	if earlier, ok := ro.replica.State().Rollout(e.ID); ok { // a repeated request must give the same entry
		limited = earlier.Plan.Expiry == allowanceExpiry
	}
	if limited {
		awaitAllowance(e.Plan)
	}
	return warnings
}

func awaitAllowance(plan *api.Plan) {
	if plan.Expiry == 0 {
		plan.Expiry = max(allowanceExpiry, api.Duration(plan.RolloutExpiry()))
	}
}
