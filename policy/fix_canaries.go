package policy

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/text"
)

// markCanaries notes the machines that go first in any policy, or from which one takes its updates. A machine of which
// nothing is known proves nothing, so nobody waits for it.
func markCanaries(known []rules, d *Finding) {
	canaries := []api.Selector{{Labels: map[string]string{api.CanaryLabel: api.CanaryRing}}} // those of the default plan
	for _, r := range known {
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
	failures := r.Failures()
	if hasPassedCanaries(r) { // the rollout's own limit judges the soak of the others
		failures -= r.Unwell
	}
	return through && !CanariesSoak(r) && failures == 0 && r.Counts[api.StateSucceeded] > 0
}

// CanariesSoak reports whether the machines that have gone first in a rollout are still in their soak.
func CanariesSoak(r *api.Rollout) bool { return r.Soaking > 0 && !hasPassedCanaries(r) }

func hasPassedCanaries(r *api.Rollout) bool { return r.Waves > 1 && r.Wave == r.Waves }

// AwaitSoaks returns a rollout once none of its canaries is in its soak, or once it has stopped.
func (f *Fix) AwaitSoaks(ctx context.Context, id string) (api.Rollout, error) {
	for told := false; ; {
		o, err := get[api.Rollout](ctx, f.Client, "/v1/rollouts/"+id)
		switch {
		case api.CodeOf(err) == api.CodeUnavailable: // a soak outlasts the restart of a node
		case err != nil, !o.GoesOn(), !CanariesSoak(&o):
			return o, err
		case !told:
			told = true
			f.Warn("the fix waits for the soak of the machines that have gone first", "redflag rollout show "+id+" says when it ends")
		}
		if !backoff.Sleep(ctx, time.Second) {
			return o, ctx.Err()
		}
	}
}
