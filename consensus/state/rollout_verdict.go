package state

import (
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// candidate is a machine that wants to begin a change, with the facts that verdict cannot get from the index.
type candidate struct {
	ordinal uint32
	// rollout has the machine's command. It is nil if the machine has yet to join a follow-up of assignment.
	rollout    *activeRollout
	assignment *assignment
	// undoes means that the follow-up is to roll the version of assignment back.
	undoes bool
	// displaced means that another machine has taken its place in the wave.
	displaced bool
	// now is set only when a command is about to be sent; after that, the agent checks times itself. notBefore and
	// deadline come from the execution row.
	now, notBefore, deadline time.Time
	// site is nil if concurrency limits are not to be checked yet.
	site *Site
}

// verdict returns the first reason why a machine must not begin a change, or the zero Wait if the machine may begin.
// All code that sends commands, permits changes or forecasts rollouts uses this one check. verdict changes nothing, and
// only reads memory.
//
// Reasons that need an operator come before those that end by themselves. The concurrency limit comes last, so that a
// machine occupies a slot only when nothing else holds it back.
func (x *index) verdict(c candidate) api.Wait {
	rules := [...]func(*index, candidate) api.Wait{
		(*index).waitIfCancelled,
		(*index).waitIfUnselected,
		(*index).waitIfOtherRelease,
		(*index).waitIfStopped,
		(*index).waitIfUndone,
		(*index).waitIfBlocked,
		(*index).waitIfLost,
		(*index).waitForWave,
		(*index).waitIfExpired,
		(*index).waitForRetry,
		(*index).waitForCatchUp,
		(*index).waitForTurn,
	}
	for _, rule := range rules {
		if why := rule(x, c); why.Code != "" {
			return why
		}
	}
	return api.Wait{}
}

func (*index) waitIfCancelled(c candidate) api.Wait {
	if c.rollout == nil || !c.rollout.cancelRequested(c.ordinal) {
		return api.Wait{}
	}
	return waits.Because(waits.Stopped, "the command is to be cancelled")
}

func (x *index) waitIfUnselected(c candidate) api.Wait {
	r := c.rollout
	if r == nil || !r.row.followsSelector() || r.row.Selector.Matches(&x.rows[c.ordinal].Agent) {
		return api.Wait{}
	}
	return waits.Because(waits.Stopped, "the machine no longer matches "+r.row.Selector.String())
}

// waitIfStopped returns a reason to wait if the rollout, or the assignment of its version, is paused, halted or
// aborted. A retry that was created after the stop does not wait, because the retry is a rollout of its own and is
// still running.
func (x *index) waitIfStopped(c candidate) api.Wait {
	switch {
	case c.rollout != nil:
		return waitForStop(c.rollout.stopMessage())
	case c.undoes:
		return waitForStop(x.whyRollbackWaits(c.assignment))
	case c.assignment.row.Stop != nil:
		return waitForStop(c.assignment.stopMessage())
	}
	return waitForStop(x.rollbackInProgress(c.assignment, &x.rows[c.ordinal].Agent))
}

// waitForStop returns a Wait with the code Stopped and this reason, or the zero Wait if reason is empty.
func waitForStop(reason string) api.Wait {
	if reason == "" {
		return api.Wait{}
	}
	return waits.Because(waits.Stopped, reason)
}

func (x *index) waitForWave(c candidate) api.Wait {
	switch r := c.rollout; {
	case r == nil:
	case r.waiting.Contains(c.ordinal):
		return r.waitForLaterWave()
	case r.displaced.Contains(c.ordinal) && !x.needsRepair(r, c.ordinal):
		if slices.Contains(r.early, c.ordinal) {
			return r.waitForLaterWave()
		}
		return waits.Because(waits.Wave, fmt.Sprintf("another agent took its place in wave %d, because its neighbour is broken; it follows with the next wave", r.wave))
	case c.displaced && (r.row.closedAt().IsZero() || !c.now.IsZero()):
		// After the rollout has ended, a command that was already sent (c.now is zero) does not wait, because no later
		// wave will open.
		return waits.Because(waits.Wave, fmt.Sprintf("another agent took its place in wave %d while it was offline; it follows with the next wave", r.wave))
	}
	return api.Wait{}
}

func (a *activeRollout) waitForLaterWave() api.Wait {
	return waits.Because(waits.Wave, fmt.Sprintf("wave %d of %d is open, this agent is in a later one", a.wave, len(a.waves)))
}

// waitIfExpired returns a reason to wait if the command's deadline or the rollout's expiry time has passed. The wait
// lasts until the next periodic Tick entry ends the command or extends the rollout.
func (*index) waitIfExpired(c candidate) api.Wait {
	switch r := c.rollout; {
	case r == nil:
	case !c.deadline.IsZero() && !c.now.Before(c.deadline):
		return waits.Because(waits.NextPoll, "the deadline of the command has passed")
	case !r.open.Contains(c.ordinal) && !c.now.Before(r.row.ExpiresAt):
		return waits.Because(waits.NextPoll, "the rollout has expired")
	}
	return api.Wait{}
}

func (*index) waitForRetry(c candidate) api.Wait {
	if c.now.Before(c.notBefore) {
		return waits.For(waits.Retry)
	}
	return api.Wait{}
}

// candidateOf collects the facts about an unfinished command that index.verdict needs to decide whether the command may
// begin.
func (t *tx) candidateOf(c *command) candidate {
	return candidate{ordinal: c.ordinal, rollout: c.active, displaced: t.hasLostPlace(c)}
}

// candidateLocked collects the facts that index.verdict needs to decide whether an agent may begin its command of a
// rollout. It reads the store only if the agent was offline. The caller holds m.mu.
func (m *Machine) candidateLocked(r *activeRollout, ordinal uint32) candidate {
	return candidate{ordinal: ordinal, rollout: r, displaced: m.hasLostPlaceLocked(r, ordinal)}
}

// withSendTimes returns a copy of c with the times that must be checked before a command is sent.
func (c candidate) withSendTimes(now time.Time, row *executionRow) candidate {
	c.now = now
	c.notBefore = row.NotBefore
	c.deadline = row.Deadline
	return c
}

func errMustWait(commandID string, why api.Wait) *api.Error {
	return api.Errorf(api.CodeConflict, "command %s has to wait: %s", commandID, why.Reason)
}
