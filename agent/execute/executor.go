// Package execute carries out the commands in the journal, one at a time and in order. It
// must never install anything that an operator has not signed, and never run a command
// twice.
package execute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/packages"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
	"redflag/trust"
)

const (
	// DefaultNetworkTimeout is the usual value of Config.NetworkTimeout.
	DefaultNetworkTimeout = 30 * time.Minute
	// staleNodeTimeout is how long a command retries when a node serves older metadata
	// than the agent has seen: the node may not have caught up yet.
	staleNodeTimeout = 5 * time.Second
	// failingPeriod is how long the agent polls at the short interval after a failure,
	// because an operator is likely to send the next command soon.
	failingPeriod = 10 * time.Minute
	retryBase     = time.Second
	retryLimit    = time.Minute
)

// Targets looks up signed targets.
type Targets interface {
	Target(ctx context.Context, path string) (trust.Target, error)
	// Versions returns the signed versions of the product that has the target at path.
	Versions(ctx context.Context, path string) ([]string, error)
}

// Payloads downloads and stores payloads, by info hash.
type Payloads interface {
	// Fetch returns when the payload is complete. It calls progress regularly, also while
	// no data arrives.
	Fetch(ctx context.Context, t trust.Target, progress func(api.Transfer)) (api.Transfer, error)
	// MakeRoom removes complete payloads other than keep, which are only there for peers,
	// unless the disk has this many bytes free.
	MakeRoom(free int64, keep string) error
	Open(infoHash string) (io.ReadSeekCloser, error)
	Remove(infoHash string) error
	// Retain removes complete payloads that keep does not list, and partial ones that
	// have not been continued for long.
	Retain(keep []string) error
}

// Executor carries out the commands in the journal, one at a time and in order.
type Executor struct {
	journal     *journal.Journal
	versions    *versions.Store
	engine      *install.Engine
	targets     Targets
	payloads    Payloads
	contents    *contentStore
	images      Images
	log         hclog.Logger
	wake        chan struct{} // signalled when there may be a new command
	onFinish    func()        // called when a command has finished
	requestPoll func()
	soaks       soaks
	onIncident  func(api.Incident)
	onScan      func(context.Context, *api.Inventory)
	machine     func() (api.Machine, error)
	system      *packages.Machine
	// allowReboot allows commands to restart the machine.
	allowReboot bool
	windows     []api.Window
	readiness   func() *api.Readiness
	settings    func() api.Settings
	scans       schedule

	stopping <-chan struct{} // closed when the agent stops during the running command

	networkTimeout, staleNodeTimeout time.Duration
	retryBase                        time.Duration

	mu           sync.Mutex
	progress     *api.Progress
	steps        stopwatch
	irreversible bool      // the running command is past the point of no return
	failedAt     time.Time // when the last command failed; zero if it did not
	cancel       context.CancelCauseFunc
	artifact     string        // of the running command
	answered     chan struct{} // ends the wait for the answer to progress.Change
	insists      bool          // that wait lasts until a node answers
	unreachable  bool          // the last poll has failed
}

// Config holds what an executor needs. Only Host and Settings are optional.
type Config struct {
	Journal  *journal.Journal
	Versions *versions.Store
	Targets  Targets
	Payloads Payloads
	Images   Images
	Logger   hclog.Logger
	// Host describes this machine to the installers.
	Host install.Host
	// Machine returns the facts that signed constraints are checked against.
	Machine func() (api.Machine, error)
	// System accesses the operating system's package manager. Readiness reports whether
	// the machine can take a change now.
	System    *packages.Machine
	Readiness func() *api.Readiness
	// Settings returns the settings of this agent. If it is nil, the agent scans only on command.
	Settings func() api.Settings
	// AllowReboot allows commands to restart the machine.
	AllowReboot bool
	// Windows are the machine's own maintenance windows. Without any, changes are allowed at all times.
	Windows []api.Window
	// NetworkTimeout is how long a command keeps trying without reaching a node or
	// receiving a byte.
	NetworkTimeout time.Duration
	// OnFinish is called when a command has finished, OnIncident with each incident for
	// the audit log.
	OnFinish   func()
	OnIncident func(api.Incident)
	// RequestPoll requests a poll at once. Commands that announce their changes and soaks need it.
	RequestPoll func()
	// OnScan is called with each scan before it is reported. It may be nil.
	OnScan func(context.Context, *api.Inventory)
}

// New returns an executor. Run starts it.
func New(cfg Config) *Executor {
	return &Executor{
		journal: cfg.Journal, versions: cfg.Versions, engine: &install.Engine{Store: cfg.Versions, Host: cfg.Host},
		targets: cfg.Targets, payloads: cfg.Payloads, contents: &contentStore{versions: cfg.Versions, payloads: cfg.Payloads}, images: cfg.Images, onScan: cfg.OnScan,
		log: cfg.Logger, wake: make(chan struct{}, 1), onFinish: cfg.OnFinish, onIncident: cfg.OnIncident,
		machine: cfg.Machine, system: cfg.System, readiness: cfg.Readiness, settings: cfg.Settings, scans: newSchedule(),
		requestPoll: cfg.RequestPoll, soaks: soaks{wake: make(chan struct{}, 1), results: map[string]soakResult{}},
		allowReboot: cfg.AllowReboot, windows: cfg.Windows,
		networkTimeout: cfg.NetworkTimeout, staleNodeTimeout: staleNodeTimeout, retryBase: retryBase,
	}
}

// Run works until ctx ends. A command that is running then stays in the journal, and
// continues at the next start. An error means that the journal cannot be used.
func (e *Executor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		en, err := e.journal.Next()
		if err != nil {
			return fmt.Errorf("read journal: %w", err)
		}
		if en == nil {
			e.idle(ctx)
			continue
		}
		err = e.execute(ctx, en)
		if install.IsDiskFull(err) && !errors.Is(err, install.ErrRestart) {
			e.log.Warn("the journal cannot be written: the disk is full", telemetry.KeyCommand, en.Command.ID, telemetry.KeyError, err)
			backoff.Sleep(ctx, fullPause) // the command then resumes as it would after a restart
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Wake tells Run that there may be a new command, or new settings.
func (e *Executor) Wake() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// execute runs one command until it finishes. If ctx ends first, the command stays in the
// journal.
func (e *Executor) execute(ctx context.Context, en *journal.Entry) error {
	ctx = api.WithCorrelation(ctx, en.Command.CorrelationID)
	log := telemetry.For(ctx, e.log).With(telemetry.KeyCommand, en.Command.ID,
		"kind", en.Command.Kind, "artifact", en.Command.Artifact, "version", en.Command.Version)
	work, done := e.begin(ctx, en)
	resumed := en.State == api.StateRunning
	if err := e.journal.Start(en); err != nil {
		done()
		if errors.Is(err, journal.ErrFinished) {
			return nil // it was cancelled before it started
		}
		return err
	}
	e.stopping = ctx.Done()
	log.Info("command started", "resumed", resumed)
	err := e.whileFull(work, log, en)
	if errors.Is(err, install.ErrRestart) || errors.Is(err, errNotJournalled) {
		done()
		return err // the command is in the journal and continues at the next start
	}
	if err != nil && ctx.Err() != nil {
		done()
		log.Info("command continues at the next start", telemetry.KeyError, err)
		return nil //nolint:nilerr // the end was asked for; the journal has the command
	}
	if cause := context.Cause(work); err != nil && cause != nil && !en.Install.Begun() {
		err = cause // the reason for stopping explains more than the error that stopping caused
	}
	if en.Log == nil {
		en.Log = &api.ExecutionLog{}
	}
	en.Log.Steps = e.stopSteps()
	err = e.finish(log, en, err)
	done()
	if err != nil {
		return err
	}
	debug.FreeOSMemory() // a download leaves buffers that an idle agent does not need
	e.onFinish()
	return nil
}

// finish writes the result of the command to the journal.
func (e *Executor) finish(log hclog.Logger, en *journal.Entry, err error) error {
	dropped, cancelled := errors.Is(err, errAbandoned) && !en.Irreversible(), errors.Is(err, errCancelled)
	e.mu.Lock()
	e.irreversible = true // it is too late to cancel
	e.failedAt = time.Time{}
	if err != nil && !dropped && !cancelled {
		e.failedAt = time.Now()
	}
	e.mu.Unlock()
	switch {
	case err == nil:
		log.Info("command succeeded", "from_peers", en.Transfer.FromPeers, "from_nodes", en.Transfer.FromNodes, "from_fallback", en.Transfer.FromFallback)
		return e.journal.Finish(en, api.StateSucceeded, nil)
	case cancelled:
		log.Info("command cancelled")
		return e.journal.Finish(en, api.StateCancelled, nil)
	case dropped:
		log.Info("command abandoned", telemetry.KeyError, err)
		return e.journal.Drop(en)
	default:
		failure, state := failureOf(en.Command.ID, err), api.StateFailed
		if _, back := errors.AsType[*install.RolledBackError](err); back {
			state = api.StateRolledBack
		}
		if failure.Class == api.ErrorVerify || failure.Class == api.ErrorDowngrade {
			e.onIncident(api.Incident{Class: string(failure.Class), Detail: failure.Message, Command: en.Command.ID})
		}
		if failure.Class == api.ErrorNetwork { // a node or peer may withhold data on purpose
			e.onIncident(api.Incident{Class: "withheld", Detail: failure.Message, Command: en.Command.ID})
		}
		log.Error("command failed", "state", string(state), "class", failure.Class, telemetry.KeyError, err)
		return e.journal.Finish(en, state, failure)
	}
}

// begin makes en the command that Activity reports, until done is called.
func (e *Executor) begin(ctx context.Context, en *journal.Entry) (work context.Context, done func()) {
	work, cancel := context.WithCancelCause(ctx)
	stop := context.CancelFunc(func() {})
	if !en.Deadline.IsZero() {
		work, stop = context.WithDeadlineCause(work, en.Deadline, errDeadline)
	}
	defer e.soaks.awaitLook()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cancel, e.irreversible, e.artifact = cancel, en.Irreversible(), en.Command.Artifact
	e.steps = stopwatch{}
	e.progress = &api.Progress{CommandID: en.Command.ID, Phase: api.PhaseVerifying, Transfer: en.Transfer}
	return work, func() {
		stop()
		cancel(nil)
		e.mu.Lock()
		defer e.mu.Unlock()
		e.progress, e.cancel = nil, nil
	}
}

func (e *Executor) perform(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	if ctx.Err() != nil && en.Install == nil { // a started install has to clean up first
		return context.Cause(ctx)
	}
	switch en.Command.Kind {
	case api.KindInstall, api.KindUpdateAgent:
		return e.install(ctx, log, en)
	case api.KindRollback:
		return e.rollback(ctx, log, en)
	case api.KindScan, api.KindCollectSpecs:
		return e.scan(ctx, log, en)
	case api.KindRehearsePatches:
		return e.rehearsePatches(ctx, log, en)
	case api.KindPrefetchPatches:
		return e.prefetchPatches(ctx, log, en)
	case api.KindPrefetchImage:
		return e.prefetchImage(ctx, en)
	case api.KindCollectLogs:
		return e.collectLogs(ctx, log, en)
	case api.KindReboot:
		return e.reboot(ctx, log, en)
	case api.KindRunModule:
		return e.runModule(ctx, log, en)
	default:
		return api.Failf(api.ErrorUnsupported, "this agent does not know the command %q; update the agent first", en.Command.Kind)
	}
}

// setPhase sets the phase that Activity reports.
func (e *Executor) setPhase(p api.Phase) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.progress.Phase = p
	e.steps.next(string(p))
}

func (e *Executor) stopSteps() []api.Step {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.steps.stop()
}

func (e *Executor) setTransfer(t api.Transfer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.progress.Transfer = t
}

// Activity returns what the next poll reports about the executor.
func (e *Executor) Activity() (api.Activity, []api.Progress) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.progress == nil {
		if time.Since(e.failedAt) < failingPeriod {
			return api.ActivityFailing, nil
		}
		return api.ActivityIdle, nil
	}
	if e.progress.Waiting == waitsForWindow {
		return api.ActivityIdle, []api.Progress{*e.progress}
	}
	if e.progress.Waiting != "" {
		return api.ActivityDegraded, []api.Progress{*e.progress}
	}
	a := api.ActivityInstalling
	if e.progress.Phase == api.PhaseDownloading {
		a = api.ActivityDownloading
	}
	return a, []api.Progress{*e.progress}
}
