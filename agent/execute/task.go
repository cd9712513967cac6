package execute

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/link"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
	"redflag/internal/waits"
)

// task is an unfinished command, with a goroutine of its own. It works in attempts. An attempt that meets a
// closed gate ends with errLater and keeps only its downloads. The next one starts from the beginning, as
// after a restart of the agent, so nothing that was decided before the wait is taken for granted.
type task struct {
	cmd    api.Command
	terms  api.Terms       // empty if the node is of an earlier version
	repair *journal.Repair // nil unless the agent has ordered the command itself
	log    hclog.Logger
	// agent ends when the agent stops. ctx also ends by cancel, and at the command's deadline.
	agent, ctx context.Context
	cancel     context.CancelCauseFunc

	// Only the task's goroutine uses these.
	*journal.Entry
	rest         *wait           // a wait that only time ends
	ready        bool            // the task has all that it needs, and its change has had to wait
	restartWaits bool            // the install is done, and the restart has had to wait
	routeDue     time.Time       // of the next look at the route; zero unless a restart has had to wait in this boot
	lacksParts   bool            // packages or images are still to be fetched
	prepared     bool            // the hooks have agreed to the change
	hasLocks     bool            // the task has taken the locks of the applications
	hookPause    backoff.Backoff // between two calls of hooks that put the change off
	fullPause    backoff.Backoff // between two attempts on a full disk
	fullSince    time.Time
	ticket       *link.Ticket // waits for the allowance
	ticketEnds   time.Time

	// Executor.mu guards these.
	state         taskState
	progress      api.Progress
	steps         stopwatch
	needs         need                     // what the last attempt has lacked
	pause         context.CancelCauseFunc  // ends the running attempt
	payload       api.InstallType          // empty until the command has one
	pulls         bool                     // its version has container images
	overAllowance *link.OverAllowanceError // why the last attempt has ended, until there is a ticket
	follows       bool                     // it uses no delta, so no neighbour should wait for it
	overdrawn     bool                     // a download has not waited for the allowance
	behind        *task                    // the only thing that the task waits for
	clock         workClock                // of the running attempt
	patient       bool                     // its downloads wait for a lost link
	retrying      bool                     // it is fetching a payload or metadata
	stalled       bool                     // the attempt waits for the link
	metOutage     bool                     // the attempt has waited for the link
	stickBase     string                   // the imported version from which its delta leads
	announcement

	whole   api.Content // the payload that it downloads, also as a delta; only its goroutine uses this
	starved atomic.Bool // the delta to that payload waits for memory
}

// addTask creates the task of an entry. The caller holds e.mu.
func (e *Executor) addTask(ctx context.Context, en *journal.Entry) *task {
	ctx = api.WithCorrelation(ctx, en.Command.CorrelationID)
	t := &task{
		cmd: en.Command, Entry: en, agent: ctx, state: stateAtStart(en), announcement: announcement{leave: en.Leave},
		progress:  api.Progress{CommandID: en.Command.ID, Phase: api.PhaseVerifying, Transfer: en.Transfer},
		hookPause: backoff.Backoff{Base: 15 * e.retryBase, Limit: longestHookPause},
		fullPause: backoff.Backoff{Base: e.retryBase, Limit: longestFullPause},
	}
	t.log = telemetry.For(ctx, e.log).With(telemetry.KeyCommand, t.cmd.ID, "kind", t.cmd.Kind, "artifact", t.cmd.Artifact, "version", t.cmd.Version)
	if en.Repair != nil {
		t.repair = new(*en.Repair)
	}
	if en.Install != nil {
		t.payload = en.Install.New.Install.Kind()
		t.restartWaits = t.state == stateAtRestart && en.Install.Tries == 0
	}
	deadline := en.Deadline
	if t.cmd.Terms != nil {
		t.terms, deadline = *t.cmd.Terms, t.cmd.Terms.End
	}
	// The deadline's context is the parent. As the child, it could be stopped before the cause has reached it.
	stop := func() {}
	if !deadline.IsZero() {
		ctx, stop = context.WithDeadlineCause(ctx, deadline, errDeadline)
	}
	work, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(work, stop)
	t.ctx, t.cancel = work, cancel
	e.tasks = append(e.tasks, t)
	return t
}

// run carries out a task until it finishes or the agent stops. While the journal's disk is full or read-only,
// the command resumes again and again, as it would after a restart.
func (e *Executor) run(t *task) error {
	for {
		err := e.execute(t)
		if !install.IsUnwritable(err) || errors.Is(err, install.ErrRestart) {
			return err
		}
		t.log.Warn("the journal cannot be written", "reason", diskWait(err), telemetry.KeyError, err)
		e.update(func() { t.progress.Waiting, t.progress.Code = diskWait(err), waits.Disk })
		if !backoff.Sleep(t.agent, longestFullPause) {
			return nil
		}
		if t.Entry, err = e.journal.Get(t.cmd.ID); err != nil || t.Entry == nil {
			return fmt.Errorf("read command %s again: %w", t.cmd.ID, errors.Join(err, errNotJournalled))
		}
		e.update(func() { t.state = stateAtStart(t.Entry) })
	}
}

// execute runs a command until it finishes. Otherwise the command stays in the journal, and its task keeps
// the machine from other commands until the agent has stopped.
func (e *Executor) execute(t *task) error {
	resumed := t.State == api.StateRunning
	if err := e.journal.Start(t.Entry); errors.Is(err, journal.ErrFinished) { // it was cancelled before it started
		e.removeTask(t)
		return nil
	} else if err != nil {
		return err
	}
	t.log.Info("command started", "resumed", resumed)
	err := e.work(t)
	if errors.Is(err, install.ErrRestart) || errors.Is(err, errNotJournalled) {
		return err
	}
	if t.agent.Err() == nil {
		err = e.endRepair(t, err)
	}
	repairs := t.repair != nil || t.victims() != nil // what has died may not have been started yet
	if (err != nil || repairs) && t.agent.Err() != nil {
		t.log.Info("command continues at the next start", telemetry.KeyError, err)
		return nil //nolint:nilerr // the end was asked for; the journal has the command
	}
	err = e.afterChange(t, err)
	e.noteEnded(t)
	t.completeOutcome(err)
	e.noteProof(t, err)
	e.noteStillBroken(t, err)
	if err := e.finish(t, err); err != nil {
		return err
	}
	e.tellOutcome(t.Entry)
	e.removeTask(t)
	debug.FreeOSMemory() // a download leaves buffers that an idle agent does not need
	e.requestPoll()
	return nil
}

func (e *Executor) removeTask(t *task) {
	e.update(func() {
		if t.has(useOfMachine) {
			e.changes++
			e.wakeSets(t)
		}
		e.tasks = slices.DeleteFunc(e.tasks, func(o *task) bool { return o == t })
	})
	e.pins.set(t.cmd.ID, nil)
	t.cancel(nil)
	e.Wake()
}

// putOff gives up what an attempt has had to itself. The caller holds e.mu.
func (e *Executor) putOff(t *task) {
	if !t.Irreversible() {
		t.on(changePutOff)
		return
	}
	e.changes++
	t.on(restartPutOff)
}

// work makes attempts until one has a result.
func (e *Executor) work(t *task) error {
	defer t.endTicket()
	for {
		if err := e.await(t); err != nil {
			return err
		}
		if err := e.attempt(t); !e.goesOnLater(t, err) {
			return err
		}
		e.startVictims(t)
		if err := e.afterPutOff(t); err != nil {
			return err
		}
		if t.Install != nil && !t.Install.Begun() {
			t.Install = nil
			e.pruneVersions(t)
		}
		e.save(t)
		e.update(func() { e.putOff(t) })
	}
}

// save journals what a task knows about its waits. Without it, the task only repeats work after a restart.
func (e *Executor) save(t *task) {
	if err := e.journal.Save(t.Entry); err != nil {
		t.log.Warn("wait not journalled", telemetry.KeyError, err)
	}
}

// attempt performs a command once, within what is left of its timeout.
func (e *Executor) attempt(t *task) error {
	ctx, pause := context.WithCancelCause(t.ctx)
	defer pause(nil)
	defer e.freeLocks(t)
	clock := workClock{began: time.Now(), limit: time.Duration(t.terms.Timeout) - t.Worked}
	if t.terms.Timeout > 0 && !t.Irreversible() {
		clock.timeout = time.AfterFunc(clock.limit, func() { pause(errDeadline) })
		defer clock.timeout.Stop()
		if clock.limit <= 0 {
			pause(errDeadline)
		}
	}
	e.update(func() {
		t.pause = pause
		t.clock = clock
		t.metOutage = false
	})
	e.soaks.awaitLook()
	if !t.Install.Begun() {
		t.Install = nil // what was staged before a restart is staged again
	}
	again := t.ready
	err := e.perform(ctx, t)
	if !again { // to try the change in vain is a part of waiting
		e.mu.Lock()
		t.Worked += t.clock.worked()
		e.mu.Unlock()
	}
	if cause := context.Cause(ctx); err != nil && cause != nil && !t.Install.Begun() {
		return cause // the reason for stopping explains more than the error that stopping caused
	}
	return err
}

func (e *Executor) perform(ctx context.Context, t *task) error {
	if e.isUpToDate(ctx, t) {
		return e.skipUpdate(ctx, t)
	}
	if t.Install != nil {
		return e.continueInstall(ctx, t)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	switch t.cmd.Kind {
	case api.KindInstall, api.KindUpdateAgent:
		return e.install(ctx, t)
	case api.KindRollback:
		return e.rollback(ctx, t)
	case api.KindScan:
		if e.fetchGate(t) == nil {
			stop := e.watchLink(ctx, t)
			e.refreshLists(ctx, t.log, 0, t.hurries())
			stop()
		}
		fallthrough
	case api.KindCollectSpecs:
		return e.whileStill(t, func() error { return e.scan(ctx, t) })
	case api.KindRehearsePatches:
		defer e.watchLink(ctx, t)()
		return e.whileStill(t, func() error { return e.rehearsePatches(ctx, t) })
	case api.KindPrefetchPatches:
		return e.prefetchPatches(ctx, t)
	case api.KindPrefetchImage:
		return e.prefetchImage(ctx, t)
	case api.KindCollectLogs:
		return e.collectLogs(ctx, t)
	case api.KindReboot:
		return e.reboot(ctx, t)
	case api.KindRunModule:
		return e.runModule(ctx, t)
	default:
		return api.Failf(api.ErrorUnsupported, "this agent does not know the command %q; update the agent first", t.cmd.Kind)
	}
}

// finish writes the result of the command to the journal.
func (e *Executor) finish(t *task, err error) error {
	state := stateOf(t, err)
	if t.Log == nil {
		t.Log = &api.ExecutionLog{}
	}
	noteOutage(t)
	e.update(func() {
		t.Log.Steps, e.failedAt = t.steps.stop(), time.Time{}
		if t.overdrawn {
			t.log.Warn("download went beyond the site's monthly data cap")
			t.Log.Stdout += beyondAllowance
		}
		if state == api.StateSucceeded {
			e.notePrefetch(&t.cmd)
		}
		if state.Failed() {
			e.failedAt = time.Now()
		}
	})
	e.cleanUp(t, state)
	t.Fetched, t.Fetching = nil, nil
	switch state {
	case api.StateSucceeded:
		t.log.Info("command succeeded", "from_peers", t.Transfer.FromPeers, "from_nodes", t.Transfer.FromNodes, "from_fallback", t.Transfer.FromFallback)
		return e.journal.Finish(t.Entry, state, nil)
	case api.StateCancelled:
		t.log.Info("command cancelled")
		return e.journal.Finish(t.Entry, state, nil)
	case "":
		t.log.Info("command abandoned", telemetry.KeyError, err)
		return e.journal.Drop(t.Entry)
	default:
	}
	failure := failureOf(t.cmd.ID, err)
	if failure.Class == api.ErrorVerify || failure.Class == api.ErrorDowngrade {
		e.onIncident(api.Incident{Class: string(failure.Class), Detail: failure.Message, Command: t.cmd.ID})
	}
	if failure.Class == api.ErrorNetwork { // a node or peer may withhold data on purpose
		e.onIncident(api.Incident{Class: "withheld", Detail: failure.Message, Command: t.cmd.ID})
	}
	t.log.Error(telemetry.MessageCommandFailed, "state", string(state), "class", failure.Class, telemetry.KeyError, err)
	return e.journal.Finish(t.Entry, state, failure)
}

// stateOf returns the state in which a command ends with err, or "" if it is dropped without a report.
func stateOf(t *task, err error) api.State {
	switch _, back := errors.AsType[*install.RolledBackError](err); {
	case err == nil:
		return api.StateSucceeded
	case errors.Is(err, errCancelled):
		return api.StateCancelled
	case errors.Is(err, errAbandoned) && !t.Irreversible():
		return ""
	case back:
		return api.StateRolledBack
	}
	return api.StateFailed
}

// setPhase sets the phase that Activity reports.
func (e *Executor) setPhase(t *task, p api.Phase) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t.progress.Phase = p
	t.steps.next(string(p))
}

func (e *Executor) setTransfer(t *task, x api.Transfer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t.progress.Transfer = x
}
