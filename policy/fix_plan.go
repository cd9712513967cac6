package policy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// mostListed is the number of machines from which a rollout of a fix takes its policy's selector instead of their names.
const mostListed = 200

// selectorOf returns a selector for members, which are some of a group's machines. It names them, because on other machines
// even an empty install would cause a reboot that is owed. Names are needless if they are all, and too long if they are many.
func (f *Fix) selectorOf(g *group, d *Finding, members []*FixMachine) api.Selector {
	named := api.Selector{Agents: namesOf(members)}
	wide := f.Machines
	if !g.Approval.Machines.Contains(wide) {
		wide = g.Approval.Machines
	}
	if !f.Machines.Contains(wide) {
		return named
	}
	matching := 0
	for _, m := range d.all {
		if wide.Matches(m.record) {
			matching++
		}
	}
	if matching == len(members) || matching == len(g.machines) && len(members) > mostListed {
		return wide
	}
	return named
}

// planFor returns a policy's plan for the members of a fix, in which one machine replaces canaries that can prove nothing.
// If the policy has no waves, the cluster chooses them.
func (f *Fix) planFor(plan api.Plan, members []*FixMachine) api.Plan {
	useless := func(w api.Wave) bool {
		canaries := api.Selector{Labels: w.Labels}
		canProve := func(m *FixMachine) bool { return m.showsUpdates() && canaries.Matches(m.record) }
		return len(w.Labels) > 0 && !slices.ContainsFunc(members, canProve)
	}
	hadCanaries := plan.HasLabelWaves()
	plan.Waves = slices.DeleteFunc(slices.Clone(plan.Waves), useless)
	if hadCanaries && !plan.HasLabelWaves() { // the next wave must not become the first
		plan.Waves = slices.Insert(plan.Waves, 0, api.Wave{Agents: 1})
	}
	if !plan.HasFailureLimit() { // also for a single machine, because only a halt blocks the version for the others
		plan.MaxFailurePercent = plan.DefaultFailureLimit()
	}
	return f.hurried(plan)
}

// completePlan asks the cluster which plan the rollout of a step would get. An error means that all of its machines would
// change at once, because a node is too old for the default plan.
func (f *Fix) completePlan(ctx context.Context, s *Step) error {
	if s.Started {
		return nil
	}
	plan, err := json.Marshal(s.Rollout.Plan)
	if err != nil {
		return err
	}
	// An install has the same waves as a reboot, and its set may not be signed yet.
	query := url.Values{"select": strings.Fields(s.Rollout.Selector.String()), "kind": {string(api.KindReboot)}, "plan": {string(plan)}}
	estimate, err := get[api.Price](ctx, f.Client, "/v1/price?"+query.Encode())
	if err == nil {
		s.Plan = cmp.Or(estimate.Plan, &s.Rollout.Plan)
	}
	if cmp.Or(s.Plan, &s.Rollout.Plan).HasWaves() || len(s.Agents) < 2 {
		return nil // an urgent fix with waves of its own goes on without a preview
	}
	if err != nil {
		return fmt.Errorf("nothing is done, because the cluster has not said which machines would go first: %w", err)
	}
	return api.Errorf(api.CodeConflict, "nothing is done, because no machine would go first until all nodes have this version of RedFlag").
		WithHint("upgrade them, or pass a policy that has the key wave: redflag patches fix CVE --file POLICY")
}

// hurried returns a plan with what Now and Urgent lift.
func (f *Fix) hurried(plan api.Plan) api.Plan {
	plan.Urgent = plan.Urgent || f.Urgent
	plan.IgnoreWindows = f.Now // the windows stay in the plan, for the machines that come later
	return plan
}

// isSlower reports whether a rollout waits for something that the fix lifts.
func (f *Fix) isSlower(o *api.Rollout) bool {
	lifted := time.Now().Before(o.Plan.IgnoreWindowsUntil)
	return f.Now && !lifted || f.Urgent && !o.Plan.Urgent
}

// reboots reports whether a policy would reboot a machine that has the fix, and does not run it.
func (p *Policy) reboots(m *FixMachine) bool {
	if p.Install.Reboot == api.RebootIfNeeded {
		return m.needsReboot || p.Approval.RebootForServices
	}
	return p.Install.Reboot == api.RebootAlways
}
