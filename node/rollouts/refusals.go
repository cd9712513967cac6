package rollouts

import (
	"context"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/node/view"
	"redflag/node/web"
)

// checkVisible refuses a version that the operator does not see, as the state machine refuses one that does not exist.
func (ro *Rollouts) checkVisible(ctx context.Context, e state.CreateRollout) error {
	if web.ScopeOf(ctx) == nil || !e.Kind.NeedsPublished() || e.Artifact == "" || ro.Usable(ctx)(e.Artifact, e.Version) {
		return nil
	}
	return state.NotPublished(e.Artifact, e.Version)
}

// knownNames returns the regions and the keys of labels that the operator sees.
func (ro *Rollouts) knownNames(ctx context.Context) (regions, keys []string) {
	if v := view.Of(ctx, ro.replica); !v.Whole() {
		return slices.Sorted(maps.Keys(v.Names().Regions)), slices.Sorted(maps.Keys(v.Names().Labels))
	}
	ofNodes, ofAgents := ro.replica.State().RegionNames()
	return append(ofNodes, ofAgents...), ro.replica.State().LabelKeys()
}

// checkPlan refuses a plan with a name that would silently switch off one of its brakes. A repeated request passes,
// whatever has become of the fleet since: the state machine compares it with its rollout.
func (ro *Rollouts) checkPlan(ctx context.Context, e state.CreateRollout) error {
	if _, exists := ro.replica.State().Rollout(e.ID); exists {
		return nil
	}
	regions, known := ro.knownNames(ctx)
	if err := ro.checkRegionOrder(e.Plan, e.Selector, regions); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(e.Plan.PerLabel)) {
		if !slices.Contains(known, key) {
			return api.Errorf(api.CodeInvalid, "--per-label names %s, and no machine has such a label", key).
				WithHint("%sredflag agents shows the labels", didYouMean(key, known))
		}
	}
	return nil
}

// checkRegionOrder refuses a region order that would release all agents of a rollout at once, because
// none of the agents is in the regions that it names.
func (ro *Rollouts) checkRegionOrder(plan *api.Plan, selector api.Selector, known []string) error {
	agents, first := ro.replica.CountAgents(selector), 0
	for _, region := range plan.RegionOrder {
		first += agents[region]
		if slices.Contains(known, region) {
			continue
		}
		return api.Errorf(api.CodeInvalid, "the region order names %s, and there is no such region", region).
			WithHint("%sredflag regions lists them", didYouMean(region, known))
	}
	if len(plan.RegionOrder) > 0 && first == 0 {
		return api.Errorf(api.CodeInvalid, "no agent of the rollout is in %s", strings.Join(plan.RegionOrder, " or ")).
			WithHint("name regions of these agents in the region order, or leave it out")
	}
	return nil
}

// didYouMean returns the start of a hint if a known name is similar, and otherwise "".
func didYouMean(name string, known []string) string {
	if similar := text.Similar(name, known); similar != "" {
		return "did you mean " + similar + "? "
	}
	return ""
}
