package policy

import (
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
)

// markCanaries notes the machines that go first in any policy, or from which one takes its updates. A machine of which
// nothing is known proves nothing, so nobody waits for it.
func (f *Fix) markCanaries(known []rules, d *Finding) {
	var canaries []api.Selector
	for _, r := range append(slices.Clone(known), rules{Policy: f.Default}) {
		if r.Approval.Tested != nil {
			canaries = append(canaries, *r.Approval.Tested)
		}
		if waves := r.Plan.Waves; len(waves) > 0 && len(waves[0].Labels) > 0 {
			canaries = append(canaries, api.Selector{Labels: waves[0].Labels})
		}
	}
	for _, m := range d.all {
		m.isCanary = m.showsUpdates() && slices.ContainsFunc(canaries, func(s api.Selector) bool { return s.Matches(m.record) })
	}
}

func (g *group) canaries() []*FixMachine {
	return slices.DeleteFunc(slices.Clone(g.machines), func(m *FixMachine) bool { return !m.isCanary })
}

// putCanariesFirst makes the steps without a canary wait for those with one, and sorts them last. If the fix cannot be
// installed on the stuck canaries, it leaves these steps out, and says so in the error.
func putCanariesFirst(steps []*Step, stuck []*FixMachine) (_ []*Step, err error) {
	var first, later []*Step
	var ids, left []string
	for _, s := range steps {
		switch {
		case s.hasCanary:
			ids = append(ids, s.Rollout.ID)
			first = append(first, s)
		case s.Started:
			first = append(first, s)
		case len(stuck) > 0:
			left = append(left, s.Agents...)
		default:
			later = append(later, s)
		}
	}
	for _, s := range later {
		s.After = ids
	}
	for _, s := range first {
		if s.hasCanary && !s.Started && len(later) > 0 { // even a single machine is now waited for
			s.Rollout.Plan.Soak = max(s.Rollout.Plan.Soak, s.soak)
		}
	}
	if len(left) > 0 {
		err = api.Errorf(api.CodeConflict, "nothing is done on %s, because the fix cannot be tried on %s first",
			text.Some(left, len(left), mostNamed), text.Some(namesOf(stuck), len(stuck), mostNamed)).
			WithHint("remove the cause; to do without canaries, select only the other machines with --to")
	}
	return append(first, later...), err
}

// Proves reports whether the rollout of a step with canaries has succeeded, so that the steps after it may start.
func Proves(r *api.Rollout) bool {
	through := r.State == api.RolloutDone || r.OnlyOffline()
	return through && r.Failures() == 0 && r.Counts[api.StateSucceeded] > 0
}
