package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch"
	"redflag/agent/fetch/link"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/waits"
)

// task is an unfinished command, with a goroutine of its own. It works in attempts. An attempt that has to wait ends with
// errPostponed, and keeps only its downloads. The next one starts from the beginning, as after a restart of the agent, so it checks
// everything again.
type task struct {
	cmd    api.Command
	terms  api.Terms       // empty for a repair, and for a command that was journalled without them
	repair *journal.Repair // nil unless the agent has ordered the command itself
	log    hclog.Logger
	job    *fetch.Job // tracks its downloads
	// agent ends when the agent stops. ctx also ends by cancel, and at the command's deadline.
	agent, ctx context.Context
	cancel     context.CancelCauseFunc

	// Only the task's goroutine uses these.
	*journal.Entry
	rest            *wait           // a pause of fixed length before the next attempt
	ready           bool            // the task has all that it needs, and its change has had to wait
	rebootWaits     bool            // the install is done, and the reboot has had to wait
	routeDue        time.Time       // when to check the network route next; zero unless a reboot has had to wait in this boot
	lacksParts      bool            // packages or images are still to be fetched
	prepared        bool            // the hooks have agreed to the change
	hasLocks        bool            // the task has taken the locks of the applications
	hookPause       backoff.Backoff // between two calls of hooks that put the change off
	fullPause       backoff.Backoff // between two attempts on a full disk
	fullSince       time.Time
	reservation     *link.Reservation      // its place among the downloads that wait for the data cap
	overCap         *link.OverDataCapError // the download that has ended the last attempt, until there is a reservation
	reservationEnds time.Time

	// Executor.mu guards these.
	state          taskState
	progress       api.Progress
	steps          stopwatch
	needs          need                    // what the last attempt has lacked
	pause          context.CancelCauseFunc // ends the running attempt
	payload        api.InstallType         // empty until the command has one
	pulls          bool                    // its version has container images
	behind         *task                   // the only thing that the task waits for
	clock          workClock               // of the running attempt
	mayWaitForLink bool                    // its downloads wait for a lost link
	stalled        bool                    // the attempt waits for the link
	metOutage      bool                    // the attempt has waited for the link
	countsBytes    bool                    // the packages and layers that arrive count for this task
	announcement
}

// addTask creates the task of an entry. The caller holds e.mu.
func (e *Executor) addTask(ctx context.Context, en *journal.Entry) *task {
	ctx = api.WithCorrelation(ctx, en.Command.CorrelationID)
	t := &task{
		cmd: en.Command, Entry: en, agent: ctx, state: stateAtStart(en), announcement: announcement{permission: en.Leave},
		progress:  api.Progress{CommandID: en.Command.ID, Phase: api.PhaseVerifying},
		hookPause: backoff.Backoff{Base: 15 * e.retryBase, Limit: longestHookPause},
		fullPause: backoff.Backoff{Base: e.retryBase, Limit: longestFullPause},
	}
	t.log = telemetry.For(ctx, e.log).With(telemetry.KeyCommand, t.cmd.ID, "kind", t.cmd.Kind, "artifact", t.cmd.Artifact, "version", t.cmd.Version)
	t.job = e.fetcher.Begin(t.cmd, en.Transfer, t.log)
	if en.Repair != nil {
		t.repair = new(*en.Repair)
	}
	if en.Install != nil {
		t.payload = en.Install.New.Install.Kind()
		t.rebootWaits = t.state == stateAtReboot && en.Install.Tries == 0
	}
	deadline := en.Deadline
	if t.cmd.Terms != nil {
		t.terms = *t.cmd.Terms
		deadline = t.cmd.Terms.End
	}
	// The context with the deadline must be the parent. As a child, it could be stopped before the cause of a cancellation
	// reaches it.
	stop := func() {}
	if !deadline.IsZero() {
		ctx, stop = context.WithDeadlineCause(ctx, deadline, errDeadline)
	}
	work, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(work, stop)
	t.ctx = work
	t.cancel = cancel
	e.tasks = append(e.tasks, t)
	t.updateTerms()
	return t
}

// run carries out a task until it finishes or the agent stops. If the journal's disk is full or read-only, run pauses and then
// resumes the command from the journal, as after a restart of the agent.
func (e *Executor) run(t *task) error {
	for {
		err := e.execute(t)
		if !install.IsUnwritable(err) || errors.Is(err, install.ErrRestart) {
			return err
		}
		t.log.Warn("the journal cannot be written", "reason", diskWaitReason(err), telemetry.KeyError, err)
		e.update(func() { t.showWait(diskWaitReason(err), waits.Disk) })
		if !backoff.Sleep(t.agent, longestFullPause) {
			return nil
		}
		if t.Entry, err = e.journal.Get(t.cmd.ID); err != nil || t.Entry == nil {
			return fmt.Errorf("read command %s again: %w", t.cmd.ID, errors.Join(err, errNotJournalled))
		}
		e.update(func() { t.state = stateAtStart(t.Entry) })
	}
}

// execute runs a command until it finishes, and records its result. If the agent stops first, the command stays in the journal,
// and no other command changes the machine until the process has ended.
func (e *Executor) execute(t *task) error {
	resumed := t.State == api.StateRunning
	if err := e.journal.Start(t.Entry); errors.Is(err, journal.ErrFinished) { // cancelled before its start
		e.removeTask(t)
		return nil
	} else if err != nil {
		return err
	}
	t.log.Info("command started", "resumed", resumed)
	e.startContainersAfterBoot(t)
	err := e.attemptUntilDone(t)
	if errors.Is(err, install.ErrRestart) || errors.Is(err, errNotJournalled) {
		return err
	}
	if t.agent.Err() == nil {
		err = e.finishRepair(t, err)
	}
	repairs := t.repair != nil || t.brokenServices() != nil // broken services may still have to be started
	if (err != nil || repairs) && t.agent.Err() != nil {
		t.log.Info("command continues at the next start", telemetry.KeyError, err)
		return nil //nolint:nilerr // the agent is stopping, and the journal has the command
	}
	err = e.afterChange(t, err)
	t.addToRepairOutcome(err)
	e.addPatchResult(t, err)
	e.reportStillBroken(t, err)
	if err := e.finish(t, err); err != nil {
		return err
	}
	e.reportRepairOutcome(t.Entry)
	e.removeTask(t)
	if e.onFinish != nil {
		e.onFinish()
	}
	e.requestPoll()
	return nil
}

// removeTask removes a finished task, ends its downloads, and wakes the tasks that were waiting for it.
func (e *Executor) removeTask(t *task) {
	e.update(func() {
		if t.hasRight(useOfMachine) {
			e.changes++
			e.wakePatchSets(t)
		}
		e.tasks = slices.DeleteFunc(e.tasks, func(o *task) bool { return o == t })
	})
	t.job.End()
	t.cancel(nil)
	e.Wake()
}

// releaseAfterAttempt gives up a task's exclusive use of its files and of the machine, so that other tasks can work while this
// task waits. The caller holds e.mu.
func (e *Executor) releaseAfterAttempt(t *task) {
	if !t.Irreversible() {
		t.applyEvent(changePutOff)
		return
	}
	e.changes++
	t.applyEvent(rebootPutOff)
}

// attemptUntilDone makes attempts at a command until the command succeeds or fails. Before each attempt, it waits until the task
// may go on.
func (e *Executor) attemptUntilDone(t *task) error {
	defer t.endReservation()
	for {
		if err := e.awaitNextAttempt(t); err != nil {
			return err
		}
		if err := e.attempt(t); !e.shouldTryAgain(t, err) && !e.triesAgainInWindow(t, err) {
			return err
		}
		e.startBrokenServices(t)
		if err := e.afterPostponedChange(t); err != nil {
			return err
		}
		if t.Install != nil && !t.Install.Begun() {
			t.Install = nil
			e.pruneVersions(t)
		}
		e.save(t)
		e.update(func() { e.releaseAfterAttempt(t) })
	}
}

// save writes a task's entry to the journal. It only logs an error, because without the entry the task merely repeats some work
// after a restart.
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
	t.job.BeginAttempt(pause)
	e.update(func() {
		t.pause = pause
		t.clock = clock
		t.metOutage = false
	})
	e.soaks.awaitCheck()
	if !t.Install.Begun() {
		t.Install = nil // what was staged before a restart is staged again
	}
	again := t.ready
	err := e.perform(ctx, t)
	t.overCap = t.job.Status().OverCap
	if t.overCap != nil && !t.Irreversible() { // a change that has begun never waits for the data cap
		_ = e.endAttempt(t, needsLink)
	}
	if !again { // an attempt that only retries a postponed change counts as waiting time
		e.mu.Lock()
		t.Worked += t.clock.worked()
		e.mu.Unlock()
	}
	if cause := context.Cause(ctx); err != nil && cause != nil && !t.Install.Begun() {
		return cause // the reason for stopping explains more than the error that stopping caused
	}
	return err
}

// perform does the work of a command according to its kind, or continues an install that has begun.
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
		if e.whyDownloadWaits(t) == nil {
			stop := e.watchLink(ctx, t)
			e.refreshLists(ctx, t.log, 0, t.isUrgent())
			stop()
		}
		fallthrough
	case api.KindCollectSpecs:
		return e.runOrPostponeScan(t, func() error { return e.scan(ctx, t) })
	case api.KindRehearsePatches:
		defer e.watchLink(ctx, t)()
		return e.runOrPostponeScan(t, func() error { return e.dryRunPatches(ctx, t) })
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
	addOutageToOutput(t)
	e.update(func() {
		t.Log.Steps = t.steps.stop()
		e.failedAt = time.Time{}
		if t.job.Status().ExceededCap {
			t.log.Warn("download went beyond the site's monthly data cap")
			t.Log.Stdout += beyondDataCap
		}
		if state == api.StateSucceeded {
			t.job.RecordSuccess()
		}
		if state.Failed() {
			e.failedAt = time.Now()
		}
	})
	e.cleanUp(t, state)
	t.Fetched = nil
	t.Fetching = nil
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
	e.reportIfForged(t, failure)
	if failure.Class == api.ErrorNetwork { // a node or peer may withhold data on purpose
		e.onIncident(api.Incident{Class: "withheld", Detail: failure.Message, Command: t.cmd.ID})
	}
	t.log.Error(telemetry.MessageCommandFailed, "state", string(state), "class", failure.Class, telemetry.KeyError, err)
	return e.journal.Finish(t.Entry, state, failure)
}

// reportIfForged raises an incident if a task was offered something that is not signed, or is too old.
func (e *Executor) reportIfForged(t *task, failure *api.Failure) {
	if failure.Class == api.ErrorVerify || failure.Class == api.ErrorDowngrade {
		e.onIncident(api.Incident{Class: string(failure.Class), Detail: failure.Message, Command: t.cmd.ID})
	}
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

// addPhases adds the phases of a finished download to the steps of a task. The last one becomes the task's phase.
func (e *Executor) addPhases(t *task, phases []fetch.PhaseStart) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range phases {
		t.progress.Phase = p.Phase
		t.steps.nextAt(string(p.Phase), p.At)
	}
}
