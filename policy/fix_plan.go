package policy

import (
	"cmp"
	"slices"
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

// planFor returns a policy's plan for the members of a fix. One machine or the canaries always go first, and failures halt it.
func (f *Fix) planFor(plan api.Plan, members []*FixMachine) api.Plan {
	labelled := func(w api.Wave) bool { return len(w.Labels) > 0 }
	useless := func(w api.Wave) bool {
		canaries := api.Selector{Labels: w.Labels}
		canProve := func(m *FixMachine) bool { return m.showsUpdates() && canaries.Matches(m.record) }
		return labelled(w) && !slices.ContainsFunc(members, canProve)
	}
	hadCanaries := plan.HasLabelWaves()
	plan.Waves = slices.DeleteFunc(slices.Clone(plan.Waves), useless)
	needsFirst := hadCanaries && !plan.HasLabelWaves() || len(plan.Waves)+len(plan.RegionOrder) == 0
	if first := (api.Wave{Agents: 1}); needsFirst && len(members) > 1 {
		plan.Waves = slices.Insert(plan.Waves, 0, first)
	}
	if len(members) == 1 { // it is the last wave, for which nobody waits; but see putCanariesFirst
		plan.Soak = 0
	}
	plan.MaxFailurePercent = cmp.Or(plan.MaxFailurePercent, f.Default.Plan.MaxFailurePercent)
	return f.hurried(plan)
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
