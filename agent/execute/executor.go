// Package execute carries out the commands in the journal. A command first downloads its files, and then changes the machine.
// Before each of these halves, a check called a gate can make the command wait without holding up other commands. states.go has
// the table of a command's states.
//
// The package must never install anything that an operator has not signed, never run a command twice, and never let two commands
// change the machine at a time.
package execute

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch"
	"redflag/agent/fetch/link"
	"redflag/agent/host/comeback"
	"redflag/agent/host/contact"
	"redflag/agent/host/holds"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/patches"
	"redflag/agent/journal"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/trust"
)

const (
	// DefaultNetworkTimeout is the usual value of Config.NetworkTimeout.
	DefaultNetworkTimeout = 30 * time.Minute
	// failingPeriod is how long the agent polls at the short interval after a failure,
	// because an operator is likely to send the next command soon.
	failingPeriod = 10 * time.Minute
	retryBase     = time.Second
	// maxTasks limits the commands that work or wait at a time. Later ones stay in the journal meanwhile.
	maxTasks = 64
)

// Targets looks up signed targets.
type Targets interface {
	Target(ctx context.Context, path string) (trust.Target, error)
	// CheckWithdrawn returns an error if the machine has seen the withdrawal of the version at path.
	CheckWithdrawn(path string) error
	// Versions returns the signed versions of the product that has the target at path.
	Versions(ctx context.Context, path string) ([]string, error)
}

// Executor carries out the commands in the journal.
type Executor struct {
	journal         *journal.Journal
	versions        *versions.Store
	engine          *install.Engine
	patches         *patches.Installer
	targets         Targets
	fetcher         *fetch.Fetcher
	images          Images
	link            *link.Link
	network         *contact.Probe
	holds           *holds.Watch
	log             hclog.Logger
	requestPoll     func()
	soaks           soaks
	onIncident      func(api.Incident)
	onScan          func(context.Context, *api.Inventory)
	onAnswer        func()
	onFinish        func()
	lastScan        atomic.Pointer[outcome] // of the last scan that was reported since the start
	scanOutdated    atomic.Bool             // see ScanSoon
	machine         func() (api.Machine, error)
	system          *packages.Machine
	allowReboot     bool
	rebootDespite   []comeback.Kind
	noOverrideHolds bool
	windows         []api.Window
	readiness       func() *api.Readiness
	settings        func() api.Settings
	scans           schedule

	networkTimeout time.Duration
	retryBase      time.Duration

	wake     chan struct{} // signalled when there may be a new command
	scanning sync.Mutex    // held during a scan, so that a change can wait for its end

	deferred  chan struct{} // signalled when a reboot has been deferred
	deferring sync.Mutex    // held from reading fileDeferral until it is written

	mu          sync.Mutex
	tasks       []*task       // the oldest first
	news        chan struct{} // closed and replaced when a gate may have opened or closed
	changes     int           // counts the changes of the machine
	failedAt    time.Time     // when the last command failed; zero if it did not
	unreachable bool          // the last poll has failed
	answeredAt  time.Time     // when a poll was last answered
	awaitsLink  time.Time     // until then, changes wait for a node's first answer; zero after that answer
}

// Config holds what an executor needs. Only Link, Host and Settings are optional.
type Config struct {
	Journal  *journal.Journal
	Versions *versions.Store
	Targets  Targets
	Fetcher  *fetch.Fetcher
	Images   Images
	Link     *link.Link
	Logger   hclog.Logger
	// Network checks before and after a change whether the machine can reach a node.
	Network *contact.Probe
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
	// AllowReboot allows reboot commands and patch sets to restart the machine.
	AllowReboot bool
	// RebootDespite lists the kinds of obstacle that defer no reboot of this machine.
	RebootDespite []comeback.Kind
	// NoOverrideHolds makes commands wait whenever the machine's owner postpones changes, even if a rollout asks to override
	// that.
	NoOverrideHolds bool
	// Windows are the machine's own maintenance windows. Without any, changes are allowed at all times.
	Windows []api.Window
	// NetworkTimeout is how long a command keeps trying without receiving a byte, although its polls are answered.
	NetworkTimeout time.Duration
	// Holds are the locks and hooks with which the machine's owner postpones changes.
	Holds *holds.Watch
	// OnIncident is called with each incident for the audit log.
	OnIncident func(api.Incident)
	// RequestPoll requests a poll at once, for a report or an announcement.
	RequestPoll func()
	// OnScan is called with each scan before it is reported. It may be nil.
	OnScan func(context.Context, *api.Inventory)
	// OnAnswer is called after each poll that the cluster has answered. It must not block, and may be nil.
	OnAnswer func()
	// OnFinish is called after each command has finished. It may be nil.
	OnFinish func()
}

// New returns an executor. Run starts it.
func New(cfg Config) *Executor {
	if cfg.Settings == nil {
		cfg.Settings = func() api.Settings {
			return api.Settings{Values: map[api.SettingKey]string{api.SettingAgentScan: "0s"}}
		}
	}
	engine := &install.Engine{Store: cfg.Versions, Host: cfg.Host}
	return &Executor{
		rebootDespite: cfg.RebootDespite, deferred: make(chan struct{}, 1),
		fetcher: cfg.Fetcher, link: cfg.Link, network: cfg.Network,
		journal: cfg.Journal, versions: cfg.Versions, engine: engine, patches: patches.Register(engine),
		targets: cfg.Targets, images: cfg.Images, onScan: cfg.OnScan, onAnswer: cfg.OnAnswer, onFinish: cfg.OnFinish,
		log: cfg.Logger, wake: make(chan struct{}, 1), news: make(chan struct{}), onIncident: cfg.OnIncident,
		machine: cfg.Machine, system: cfg.System, readiness: cfg.Readiness, settings: cfg.Settings, scans: newSchedule(),
		requestPoll: cfg.RequestPoll, soaks: soaks{wake: make(chan struct{}, 1), results: map[string]soakResult{}},
		allowReboot: cfg.AllowReboot, noOverrideHolds: cfg.NoOverrideHolds, windows: cfg.Windows, holds: cfg.Holds,
		networkTimeout: cfg.NetworkTimeout, retryBase: retryBase, awaitsLink: time.Now().Add(linkWait),
	}
}

// Run works until ctx ends. Commands that are unfinished then stay in the journal, and continue at
// the next start. An error means that the journal cannot be used, or is install.ErrRestart.
func (e *Executor) Run(parent context.Context) error {
	ctx, stop := context.WithCancel(parent) // the cancel cause tells the installers that the agent stops
	defer stop()
	var group errgroup.Group
	start := func(f func() error) {
		group.Go(func() error {
			err := f()
			if err != nil {
				stop()
			}
			return err
		})
	}
	start(func() error {
		for first := true; ; first = false {
			added, err := e.addTasks(ctx)
			if err != nil {
				return fmt.Errorf("read journal: %w", err)
			}
			for _, t := range added {
				start(func() error { return e.run(t) }) //nolint:contextcheck // the task has its context, so that a poll can cancel it
			}
			if first { // a change that was interrupted comes before any scan
				start(func() error { e.runScheduledWork(ctx); return nil })
				start(func() error { e.watchDeferral(ctx); return nil })
			}
			select {
			case <-ctx.Done():
				return nil
			case <-e.wake:
			case <-e.fetcher.NewImports():
				e.retryAfterImport()
			}
		}
	})
	return group.Wait()
}

// addTasks creates a task for each unfinished command that has no task yet.
func (e *Executor) addTasks(ctx context.Context) (added []*task, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ids, err := e.journal.Held()
	if err != nil {
		return nil, err
	}
	for _, id := range ids[:min(len(ids), maxTasks)] {
		if e.taskOf(id) != nil {
			continue
		}
		en, err := e.journal.Get(id)
		if err != nil {
			return nil, err
		}
		if en != nil {
			added = append(added, e.addTask(ctx, en))
		}
	}
	return added, nil
}

// taskOf returns the task of a command, or nil. The caller holds e.mu.
func (e *Executor) taskOf(commandID string) *task {
	if i := slices.IndexFunc(e.tasks, func(t *task) bool { return t.cmd.ID == commandID }); i >= 0 {
		return e.tasks[i]
	}
	return nil
}

// Wake tells Run that there may be a new command, or new settings.
func (e *Executor) Wake() {
	e.update(func() {})
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// update calls f with e.mu held, and then wakes all waiting tasks so that they check whether they can go on.
func (e *Executor) update(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
	e.wakeTasks()
}

// wakeTasks wakes all waiting tasks so that they check whether they can go on. It also gives each task's current priority and
// state to the task's downloads. The caller holds e.mu.
func (e *Executor) wakeTasks() {
	for _, t := range e.tasks {
		t.updateTerms()
	}
	close(e.news)
	e.news = make(chan struct{})
}

// nextUpdate returns a channel that is closed the next time that the waiting tasks are woken.
func (e *Executor) nextUpdate() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.news
}

// Activity returns what the agent is doing, and the progress of each unfinished command, for the next poll. An agent whose
// commands all wait counts as idle.
func (e *Executor) Activity() (activity api.Activity, progress []api.Progress) {
	e.mu.Lock()
	defer e.mu.Unlock()
	activity = api.ActivityIdle
	if time.Since(e.failedAt) < failingPeriod {
		activity = api.ActivityFailing
	}
	for _, t := range e.tasks {
		status := t.job.Status()
		p := t.progress
		p.Transfer = status.Transfer
		p.Phase = cmp.Or(status.Phase, p.Phase)
		progress = append(progress, p)
	}
	has := func(f func(p api.Progress) bool) bool { return slices.ContainsFunc(progress, f) }
	switch {
	case has(func(p api.Progress) bool { return p.Waiting == "" && p.Phase != api.PhaseDownloading }):
		activity = api.ActivityInstalling
	case has(func(p api.Progress) bool { return p.Waiting == "" }):
		activity = api.ActivityDownloading
	case has(func(p api.Progress) bool { return isDiskWait(p.Waiting) }):
		activity = api.ActivityDegraded
	}
	for i, t := range e.tasks {
		if t.stalled { // a stalled task still counts as downloading, so that polls stay frequent
			progress[i].Waiting = waitsForLink
			progress[i].Code = waits.NoNode
		} else if t.job.Status().WaitsForMemory {
			progress[i].Waiting = waits.For(waits.Memory).Reason
			progress[i].Code = waits.Memory
		}
	}
	return activity, progress
}
