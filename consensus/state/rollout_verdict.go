package state

import (
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// candidate is a machine that is to begin a change. It has all that verdict cannot read from memory.
type candidate struct {
	ordinal uint32
	// rollout has the machine's command. It is nil if the machine has yet to join a follow-up of assignment.
	rollout    *activeRollout
	assignment *assignment
	// undoes means that the follow-up is to roll the version of assignment back.
	undoes bool
	// displaced means that another machine has taken its place in the wave.
	displaced bool
	// now is set for a command that is to be sent; afterwards its agent keeps the time. notBefore and deadline are
	// those of the execution row.
	now, notBefore, deadline time.Time
	// site is nil if the machine does not need its turn yet.
	site *Site
}

// verdict returns the first reason why a machine must not begin a change, or no wait if it may. Leases, announcements,
// follow-ups, polls and forecasts all ask here. It changes nothing, and only reads memory.
//
// Reasons that need a person come before those that pass by themselves, except that the turn comes last: a machine
// takes it only when nothing else is in its way.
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

// waitIfStopped lets a retry pass a stop that is older than the retry, because setSwitch has not stopped it.
func (x *index) waitIfStopped(c candidate) api.Wait {
	switch {
	case c.rollout != nil:
		return stoppedFor(c.rollout.stopped())
	case c.undoes:
		return stoppedFor(x.undoWaits(c.assignment))
	case c.assignment.row.Stop != nil:
		return stoppedFor(c.assignment.stopped())
	}
	return stoppedFor(x.withheld(c.assignment, &x.rows[c.ordinal].Agent))
}

// stoppedFor returns the wait for a stop, or no wait if reason is empty.
func stoppedFor(reason string) api.Wait {
	if reason == "" {
		return api.Wait{}
	}
	return waits.Because(waits.Stopped, reason)
}

func (x *index) waitForWave(c candidate) api.Wait {
	switch r := c.rollout; {
	case r == nil:
	case r.waiting.Contains(c.ordinal):
		return r.laterWave()
	case r.displaced.Contains(c.ordinal) && !x.repairs(r, c.ordinal):
		if slices.Contains(r.early, c.ordinal) {
			return r.laterWave()
		}
		return waits.Because(waits.Wave, fmt.Sprintf("another agent took its place in wave %d, because its neighbour is broken; it follows with the next wave", r.wave))
	case c.displaced && (r.row.closedAt().IsZero() || !c.now.IsZero()): // a command that was sent cannot wait for a wave that never opens
		return waits.Because(waits.Wave, fmt.Sprintf("another agent took its place in wave %d while it was offline; it follows with the next wave", r.wave))
	}
	return api.Wait{}
}

func (a *activeRollout) laterWave() api.Wait {
	return waits.Because(waits.Wave, fmt.Sprintf("wave %d of %d is open, this agent is in a later one", a.wave, len(a.waves)))
}

// waitIfExpired covers the moment until a Tick ends the command, or renews its rollout.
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

// candidateOf returns the machine of an unfinished command.
func (t *tx) candidateOf(c *command) candidate {
	return candidate{ordinal: c.ordinal, rollout: c.active, displaced: t.displaced(c)}
}

// candidateLocked returns a member of a rollout. It reads the store only for one that was offline.
func (m *Machine) candidateLocked(r *activeRollout, ordinal uint32) candidate {
	return candidate{ordinal: ordinal, rollout: r, displaced: m.displacedLocked(r, ordinal)}
}

// sentAt returns the candidate for a command that is to be sent now.
func (c candidate) sentAt(now time.Time, row *executionRow) candidate {
	c.now = now
	c.notBefore = row.NotBefore
	c.deadline = row.Deadline
	return c
}

func mustWait(commandID string, why api.Wait) *api.Error {
	return api.Errorf(api.CodeConflict, "command %s has to wait: %s", commandID, why.Reason)
}
