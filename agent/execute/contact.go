package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/agent/host/contact"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/wire/waits"
)

// A change counts as working once the machine has reached a node. If it reaches none, the change is rolled back only if the
// machine's own network works worse than before. If it reaches no node after the rollback either, an outage was the cause, and
// the command begins again. After a release upgrade, only the kernel is rolled back and tried again.

const (
	// recentAnswer is how long a machine counts as online after a node has answered its poll.
	recentAnswer = 2 * time.Minute
	// networkStart is how long a network that works takes to come up.
	networkStart = time.Minute
	// The pauses between tries to reach a node: at first, and in an outage, whose link may be metered.
	reachPause  = 3 * time.Second
	outagePause = time.Minute
	// routePause is the time between two checks of the route while a reboot waits.
	routePause = 10 * time.Minute
	// longLoss is longer than the outages of an unreliable link. After that long without a node, a rollback ignores windows.
	longLoss = 24 * time.Hour
	// doubtFactor extends the time to reach a node at the next try, if the link may have returned by chance after a rollback.
	doubtFactor = 6
	// maxUndone is how often a command's change is rolled back for lack of contact before the command fails.
	maxUndone = 3

	waitsForContact = "installed; it counts as done once a node can be reached"
)

// errLinkAtFault ends an attempt whose change was rolled back because no node could be reached, although an outage may have
// been the cause.
var errLinkAtFault = errors.New("the link may have been at fault")

// recordNetwork records how the machine's network works right before a change, for a comparison afterwards. It records nothing if
// the new version does not require contact with a node after the install, or if the machine is offline already.
func (e *Executor) recordNetwork(ctx context.Context, t *task, how *api.Install) {
	if how == nil || how.ContactWithin == 0 || t.cmd.Kind == api.KindRollback {
		return
	}
	online := time.Since(e.LastAnswer()) < recentAnswer || e.network.Reach(ctx)
	switch {
	case online && t.Contact.Repeats():
		t.Contact.Before = e.network.Look(ctx)
	case online:
		t.Contact = &journal.Contact{Before: e.network.Look(ctx)}
	case !t.Contact.Repeats():
		t.Contact = nil
	}
}

// recordNetworkBeforeReboot records the state of the network again before a reboot that had to wait, because the machine may be
// in another network by now. If no node can be reached, it still records the route, which the new kernel must keep working.
func (e *Executor) recordNetworkBeforeReboot(ctx context.Context, t *task, how *api.Install) {
	if t.Install.Trial.Repeats > 0 { // the first reboot may have damaged the network, so keep the earlier record
		return
	}
	earlier := t.Contact
	e.recordNetwork(ctx, t, how)
	if earlier == nil || t.Contact != nil {
		return
	}
	hop := earlier.Before.Hop
	if route := e.network.Route(ctx, hop); route.Device != "" {
		t.Contact = &journal.Contact{Before: contact.Network{Hop: hop, Route: route}}
	}
}

// refreshNetworkRecord updates the record of the machine's network while a reboot waits, because anybody may reboot the machine
// meanwhile. It returns the time at which the caller should call again. A nonzero until is the upper limit for that time.
func (e *Executor) refreshNetworkRecord(ctx context.Context, t *task, until time.Time) time.Time {
	if t.routeDue.IsZero() {
		return until
	}
	if !time.Now().Before(t.routeDue) {
		t.routeDue = time.Now().Add(routePause)
		if e.routeHasChanged(ctx, t.Contact) {
			e.recordNetworkBeforeReboot(ctx, t, t.Install.New.Install)
			e.save(t)
		}
	}
	if until.IsZero() || t.routeDue.Before(until) {
		return t.routeDue
	}
	return until
}

// routeHasChanged reports whether the machine's route differs from the one recorded in c. A nil c means that the machine was
// offline. In that case the function reports whether the machine is online now.
func (e *Executor) routeHasChanged(ctx context.Context, c *journal.Contact) bool {
	if c == nil {
		return !e.offline()
	}
	return e.network.Route(ctx, c.Before.Hop) != c.Before.Route
}

// contactWithin returns how soon after a change the machine must reach a node. The time comes from the version's install
// instructions. If the install reboots the machine, the time is at least networkStart, so that the network can come up.
func (t *task) contactWithin() time.Duration {
	within := time.Duration(t.Install.New.Install.ContactWithin)
	if t.Install.Restart == install.RestartSystem {
		return max(within, networkStart)
	}
	return within
}

// confirmByContact waits after a change until the machine reaches a node. An error makes the install roll back. If mustReachNode
// is false, the change also counts as confirmed without a node, provided that the machine's own network works as before.
func (e *Executor) confirmByContact(ctx context.Context, t *task, job *install.Job, mustReachNode bool) error {
	c := t.Contact
	if c == nil {
		return nil
	}
	c.Cause = nil
	c.Skipped = false
	if c.Since.IsZero() {
		c.Since = time.Now()
		e.save(t)
	}
	e.freeLocks(t) // the applications may work during the wait
	if job.Stage == install.StageReverting {
		defer e.takeLocks(t)
	}
	defer e.update(func() { t.showWait("", "") })
	if err := e.awaitContact(ctx, t, mustReachNode); err != nil {
		return err
	}
	c.Since = time.Time{} // a reboot may follow
	c.LostAt = time.Time{}
	job.Late = job.Late || c.Overdue
	return nil
}

// awaitContact waits until the machine reaches a node after a change. It returns an error if the change has damaged the machine's
// own network and may be rolled back now. If that network works as before, an outage elsewhere is the cause. The wait then
// continues only if mustReachNode is true and no other change is waiting for this task.
func (e *Executor) awaitContact(ctx context.Context, t *task, mustReachNode bool) error {
	c := t.Contact
	within := t.contactWithin()
	rest := min(within, max(2*networkStart, within-time.Since(c.Since))) // a watchdog may reboot the machine again and again
	for pause := reachPause; !e.network.Await(ctx, rest, pause); rest, pause = within, outagePause {
		loss := e.network.Lost(ctx, c.Before)
		if e.network.Reach(ctx) { // the link may be back by now, or too slow for the signed time
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		c.Note(loss)
		if loss != nil && e.shouldRollBackNow(ctx, t, loss) {
			c.Cause = loss
			return api.Failf(api.ErrorHealth, "the machine has not reached a node within %s of the change, and %s", api.Duration(within), loss.What)
		}
		asBefore := loss == nil || loss.Faint
		if asBefore && (!mustReachNode || e.blocksAnotherChange(t)) {
			t.log.Warn("going on without contact: the machine's network works as before")
			c.Skipped = true
			return nil
		}
		if err := e.resumeServiceWhileWaiting(t); err != nil { //nolint:contextcheck // hooks are not interrupted
			return err
		}
	}
	return nil
}

// shouldRollBackNow reports whether a change that has damaged the network should be rolled back now. If the machine is back in service,
// the rollback waits for the maintenance window and the owner's hooks, unless the loss has lasted a day.
func (e *Executor) shouldRollBackNow(ctx context.Context, t *task, loss *contact.Loss) bool {
	switch lasts := time.Since(t.Contact.LostAt); {
	case lasts >= longLoss:
		return true
	case lasts < t.Contact.Patience || loss.Faint || (loss.Doubtful && t.runsOnce()):
		return false
	case !t.Contact.Overdue:
		return true
	case e.whyChangeWaits(t) != nil:
		return false
	}
	hold, err := e.askHooks(ctx, t)
	return hold == nil && err == nil
}

// runsOnce reports whether a task's install must not be repeated after an outage, because it may migrate data and is not undone.
func (t *task) runsOnce() bool { return t.Install.MustStay() && !installsPatchSet(t.Entry) }

// blocksAnotherChange reports whether another command that would change the machine is waiting for this task.
func (e *Executor) blocksAnotherChange(t *task) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.ContainsFunc(e.tasks, func(o *task) bool { return o.behind == t && o.cmd.Kind.ChangesMachine() })
}

// resumeServiceWhileWaiting runs the owner's hooks that put the machine back into service, and shows that the command waits for
// a node. The outage may last for days.
func (e *Executor) resumeServiceWhileWaiting(t *task) error {
	if !t.Contact.Overdue {
		t.log.Info("command waits", "reason", waitsForContact)
	}
	t.Contact.Overdue = true
	err := e.afterPostponedChange(t)
	e.save(t)
	e.update(func() { t.showWait(waitsForContact, waits.NoNode) })
	return err
}

// blameChangeOrOutage decides whether an install or an outage has cut the machine off from the nodes. It runs after the install
// was rolled back for that reason, and err is the install's error. If the rollback has clearly restored contact, the install was
// at fault, and err is returned. Otherwise the result is errLinkAtFault, so that the install is tried again, up to maxUndone
// tries. An err with any other cause is returned unchanged.
func (e *Executor) blameChangeOrOutage(t *task, err error) error {
	c := t.Contact
	if err == nil || c == nil || c.Cause == nil || t.Install.Stage != install.StageCleaning {
		return err
	}
	if t.Install.Stuck != "" && (!c.Cause.Doubtful || t.runsOnce()) { // somebody may repair the machine, and a second try would hide that
		return err
	}
	if c.UndoneAt.IsZero() {
		c.UndoneAt = time.Now()
		e.save(t)
	}
	back := e.network.Await(t.agent, max(t.contactWithin(), 2*networkStart), reachPause)
	plain := time.Since(c.UndoneAt) < min(t.contactWithin(), 2*networkStart) && !c.Cause.Doubtful
	switch {
	case t.agent.Err() != nil:
		return context.Cause(t.agent)
	case back && (plain || c.Repeats()):
		return err
	case c.Undone+1 >= maxUndone:
		return fmt.Errorf("%w; %s, and this was try %d: check the link", err, t.describeLostContact(), maxUndone)
	case back:
		c.Patience = min(doubtFactor*t.contactWithin(), longLoss)
	default:
		c.Patience = longLoss
	}
	return fmt.Errorf("%w: %w", errLinkAtFault, err)
}

// describeLostContact returns a phrase for a failure message. The phrase says that the machine still reaches no node.
func (t *task) describeLostContact() string {
	if t.Install.Upgrade {
		return "contact has not returned"
	}
	return "the rollback brought no contact either"
}

// resetForRetry resets a task whose change was rolled back during an outage, so that it tries the change again once a node has
// answered.
func (e *Executor) resetForRetry(t *task) {
	last := t.Contact
	t.Contact = &journal.Contact{Before: last.Before, Undone: last.Undone + 1, Patience: last.Patience, Earlier: last.Cause.What}
	t.Install = &install.Progress{}
	t.Log = nil
	t.HookFailure = ""
	t.Worked = 0
	t.Prefetched = false // the cache may drop the downloaded files meanwhile
	t.ready = false
	t.rebootWaits = false
	e.update(func() {
		e.changes++
		t.needs = needsNode
		t.granted = time.Time{}
	})
}

// addOutageToOutput adds notes about an outage to a command's output, because the nodes could not see what happened. One note
// says that the command went on without reaching a node. The other says that an earlier try was rolled back for lack of contact.
func addOutageToOutput(t *task) {
	if t.Contact != nil && t.Contact.Skipped {
		t.Log.Stdout += "went on without contact: the machine reached no node, and its network worked as before\n"
	}
	if t.Contact.Repeats() {
		fate := "was undone"
		if t.Install != nil && t.Install.Upgrade {
			fate = "has failed"
		}
		t.Log.Stdout += fmt.Sprintf("an earlier try %s: the machine reached no node, and %s; %v\n", fate, t.Contact.Earlier, errLinkAtFault)
	}
}
