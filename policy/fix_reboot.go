package policy

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/policy/blocked"
)

// reboot returns the step for the machines that have the fix and do not run it, or nil. install may be nil.
func (p *planning) reboot(install *Step) (*Step, error) {
	members := slices.DeleteFunc(inState(p.group.machines, FixNotRunning), func(m *FixMachine) bool {
		installing := install != nil && install.Draft == nil && install.Rollout.Selector.Matches(m.record)
		return installing || !p.group.reboots(m)
	})
	members, err := p.withoutBlocked(members)
	s := p.newStep(api.KindReboot, members)
	earlier := p.unfinished(api.KindReboot)
	if len(members) == 0 {
		if len(earlier) == 0 {
			return nil, err
		}
		s.continues(&earlier[0]) // a canary may be in its soak, or have failed
		return s, err
	}
	s.Rollout.Selector = api.Selector{Agents: s.Agents} // however many they are, no other machine may reboot
	for _, o := range earlier {
		if hasWork(&o) && p.isSlower(&o) {
			s.replaces = o.ID
		} else if p.takeOver(s, &o, members) {
			return s, err
		}
	}
	s.Rollout.ID = p.unused(time.Now().Format(time.DateOnly) + p.mark() + ".reboot")
	return s, err
}

// withoutBlocked leaves out the machines for which a package of the fix is blocked, and says so in the error. A reboot would
// start the suspect code, and no block stops a reboot.
func (p *planning) withoutBlocked(machines []*FixMachine) (_ []*FixMachine, err error) {
	ofFix := func(v api.PackageVersion) bool { return slices.Contains(p.finding.packages, v.Name) }
	for _, b := range p.blocks {
		if len(b.Versions) > 0 && !slices.ContainsFunc(b.Versions, ofFix) { // without versions, it may have any
			continue
		}
		var spared []string
		machines = slices.DeleteFunc(machines, func(m *FixMachine) bool {
			applies := appliesTo(&b, m.record)
			if applies {
				spared = append(spared, m.Agent)
			}
			return applies
		})
		if len(spared) == 0 {
			continue
		}
		b.Versions = slices.DeleteFunc(slices.Clone(b.Versions), func(v api.PackageVersion) bool { return !ofFix(v) })
		err = api.Errorf(api.CodeConflict, "no reboot of %s, because a package of the fix is blocked: %s, because %s",
			text.Some(spared, len(spared), mostNamed), blocked.Versions(b, mostNamed), blocked.Why(b)).
			WithHint("read redflag rollout show %s; to reboot anyway, use redflag agents reboot", b.Rollout)
	}
	return machines, err
}

func appliesTo(b *api.PatchBlock, a *api.Agent) bool {
	released := slices.ContainsFunc(b.Released, func(s api.Selector) bool { return s.Matches(a) })
	return !released && (b.Scope == nil || b.Scope.Matches(a))
}

// cancelAfterSoak ends a slower reboot. Its soaks come first, because the new rollout does not have the rebooted machines.
func (f *Fix) cancelAfterSoak(ctx context.Context, id string) error {
	o, err := f.AwaitSoaks(ctx, id)
	if err != nil {
		return err
	}
	if !o.GoesOn() {
		return api.Errorf(api.CodeConflict, "the earlier rollout %s is %s by now", id, o.State).WithHint("repeat the command")
	}
	return f.Client.Do(ctx, http.MethodPost, "/v1/rollouts/"+id+"/cancel", nil, nil)
}
