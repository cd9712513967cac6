package patches

import (
	"slices"

	"redflag/cmd/redflag/internal/cli"
	"redflag/packaging"
)

// oldTimer is the timer from which the setup takes a policy over.
type oldTimer struct {
	of *shownPolicy
	// keys has the IDs of its keys; empty if it has signed no text.
	keys []string
	// others has its policies that the new timer does not get.
	others []string
}

// findOldTimer returns the timer that has run a policy so far, or nil if that is the one in the stage.
func (s *setup) findOldTimer(name string, offers []*offeredPolicy, reported []*shownPolicy) (*oldTimer, error) {
	i := slices.IndexFunc(reported, func(p *shownPolicy) bool { return p.Name == name })
	cred, err := cli.ReadCredential(s.stage.path(stagedTimerCredential))
	if err != nil || i < 0 || cred.Key == nil || cred.Key.Operator == reported[i].By {
		return nil, err
	}
	held, err := s.stage.heldKeys()
	if err != nil {
		return nil, err
	}
	old := &oldTimer{of: reported[i], keys: reported[i].signers}
	for _, key := range held {
		if slices.Contains(old.keys, keyID(key)) { // the same timer with a new credential
			return nil, nil //nolint:nilnil // documented
		}
	}
	for _, p := range reported {
		if p.By == old.of.By && !slices.ContainsFunc(offers, func(o *offeredPolicy) bool { return o.name() == p.Name }) {
			old.others = append(old.others, p.Name)
		}
	}
	return old, nil
}

// explainOldTimer says how to end the old timer. The setup does not, because only a node says whose credential it has.
func (s *setup) explainOldTimer() {
	old := s.oldTimer
	if old == nil {
		return
	}
	s.sayf("So far another timer (%s) has run the policy %s. End it, so that only one timer runs the policy:", old.of.Timer(), old.of.Name)
	s.sayf("  this stops it at once, even if its computer is gone: redflag operator revoke %s", old.of.By)
	for _, name := range old.others {
		s.sayf("    that also stops its policy %s, which the new timer does not have", name)
	}
	s.sayf("  on its computer, if you still have it: sudo systemctl disable --now %s %s", packaging.PatchesTimer, packaging.NotifyUnit)
	s.sayf("  if it had a notifier, revoke that credential too, or an alert will say that it is off: redflag operator revoke NAME")
	s.sayf("  wait until this names the new timer, or the old key's patch sets become invalid: redflag policies show %s", old.of.Name)
	for _, id := range old.keys {
		s.sayf("  then revoke the old key: redflag keys revoke %s", id)
	}
	if len(old.keys) == 0 {
		s.sayf("  then revoke the old key, if redflag keys status still lists it for the role %s: redflag keys revoke KEY", timerRole)
	}
}
