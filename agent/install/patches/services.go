package patches

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/versions"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/wire/failures"
)

// Files in a version's directory that describe the services and containers before its install.
const (
	// fileStopped lists the services that were not running, one per line. Its format must not change, because a
	// patch set can replace the agent with another version that reads it.
	fileStopped = ".failed-services"
	fileRunning = ".running-services"
	maxServices = 1 << 20 // bytes
)

const (
	// stoppedWait is how long the agent waits for a stopped service that shows no sign of starting again.
	stoppedWait = 2 * install.ServicesPause
	// containersWait is how long a container may keep crashing after a reboot. Docker starts all containers at once,
	// so one may only be waiting for its database, and Docker doubles the pause after each crash.
	containersWait = 5 * time.Minute
)

// running records which services and containers ran before an install. It is stored in fileRunning.
type running struct {
	workloads.Record

	BootID string `json:"boot_id"`
	// Drained lists the services and containers that the administrator's hooks stopped before the install. They are
	// not expected to run during the checks, except for services after a reboot.
	Drained []string `json:"drained,omitempty"`
	// Checks lists the patch set's health checks that passed before the install.
	Checks []api.HealthCheck `json:"checks,omitempty"`
	// Replaced has the replaced code that each checked service already ran before the install.
	Replaced map[string][]string `json:"replaced,omitempty"`

	stopped []string // the content of fileStopped
}

// recordServices records which services and containers run, and which health checks pass, before the install. A service or
// container that an earlier attempt of the same patch set has broken is recorded as running, so that the retry must fix it. If
// another set has broken it, this install is not expected to fix it.
func (p *Installer) recordServices(ctx context.Context, job *install.Job) error {
	broken, err := p.reviewBreakage(ctx, job)
	if err != nil && !job.IsRollback { // a rollback must go ahead even if the record cannot be read
		return err
	}
	now, err := workloadsOf(broken).Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	if now.EngineErr != nil {
		fmt.Fprintf(&job.Out.All, "containers are not checked after this install, because %v\n", now.EngineErr)
	}
	before := running{Record: *now.Record()}
	if job.Old == nil || job.Old.Version != job.New.Version { // else an earlier attempt of this set may have replaced it
		before.Replaced = p.replacedCode(job)
	}
	before.BootID, _ = p.host.BootID() // errors are ignored, because without a boot ID the machine is never rebooted
	for _, w := range now.All {
		if !w.Running && w.Engine == "" {
			before.stopped = append(before.stopped, w.Name)
		}
	}
	for _, h := range broken {
		switch w, found := now.All[h.workload()]; {
		case !found:
		case h.Set != job.New.Version:
			before.Excuse(w.Name)
		default:
			before.Demand(w)
		}
	}
	p.recordIdleServices(ctx, &before.Record, now)
	for _, c := range job.Spec().Checks {
		if runCheck(ctx, c) == nil {
			before.Checks = append(before.Checks, c)
		}
	}
	stopped := slices.DeleteFunc(slices.Concat(before.stopped, before.Failed), before.Ran)
	return errors.Join(
		durable.WriteJSON(p.store.Files(&job.New, fileRunning), before),
		durable.WriteFile(p.store.Files(&job.New, fileStopped), []byte(strings.Join(stopped, "\n")), 0o600),
	)
}

// servicesToKeepFresh returns the checked services of the set that the job installs or rolls back, if it may restart them.
func servicesToKeepFresh(job *install.Job) []string {
	set, _ := setAndOldVersions(job)
	if set == nil || set.Install == nil || !set.Install.RestartChecked {
		return nil
	}
	return api.CheckedServices(set.Install.Checks)
}

// replacedCode returns the replaced programs and libraries that each of servicesToKeepFresh runs. Each has the size and the time
// of the file that is on the disk now, so that a file shows if it is replaced a second time.
func (p *Installer) replacedCode(job *install.Job) map[string][]string {
	names := servicesToKeepFresh(job)
	if len(names) == 0 {
		return nil
	}
	all, _ := p.host.Machine.ReplacedCode() // the next scan reports services that could not be examined
	found := map[string][]string{}
	for _, name := range names {
		for _, path := range slices.Concat(all[name], all[name+".service"]) {
			if info, err := os.Stat(p.host.Machine.Path(path)); err == nil { // a removed file has only its path
				path = fmt.Sprint(path, " ", info.Size(), " ", info.ModTime().UnixNano())
			}
			found[name] = append(found[name], path)
		}
	}
	return found
}

// noteOutdated has the engine restart the checked services whose code the job has replaced, and which their packages have
// not restarted. The list goes to the journal first, because after a restart nothing shows that a rollback needs another.
func (p *Installer) noteOutdated(job *install.Job) error {
	now := p.replacedCode(job)
	if len(now) == 0 {
		return nil
	}
	before, err := p.readServicesBefore(&job.New)
	if err != nil {
		return err
	}
	for _, name := range servicesToKeepFresh(job) {
		if slices.ContainsFunc(now[name], func(file string) bool { return !slices.Contains(before.Replaced[name], file) }) {
			job.Outdated = append(job.Outdated, name)
		}
	}
	return job.Save(&job.Progress)
}

// recordStoppedByHooks records which services and containers the administrator's hooks have stopped, so that the install is
// not blamed for them.
func (p *Installer) recordStoppedByHooks(ctx context.Context, job *install.Job) error {
	before, err := p.readServicesBefore(&job.New)
	if err != nil || len(before.Daemons) == 0 {
		return err
	}
	now, err := before.Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	for name, was := range before.Daemons {
		if was.Running && !now.All[name].Running && !now.All[name].Retrying {
			before.Drained = append(before.Drained, name)
		}
	}
	if len(before.Drained) == 0 {
		return nil
	}
	return durable.WriteJSON(p.store.Files(&job.New, fileRunning), before)
}

// readServicesBefore returns the services and containers that were recorded before the install of a set. Missing
// files give an empty record.
func (p *Installer) readServicesBefore(set *versions.Record) (*running, error) {
	before := &running{}
	if err := durable.ReadJSON(p.store.Files(set, fileRunning), maxServices, before); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	before.DeriveUnstable()
	b, err := durable.ReadFile(p.store.Files(set, fileStopped), maxServices)
	if errors.Is(err, fs.ErrNotExist) {
		return before, nil
	}
	before.stopped = strings.Split(string(b), "\n")
	return before, err
}

// WorkloadsBefore returns the services and containers that ran before a patch set was installed. It returns nil for
// any other kind of install, and if progress is nil.
func (p *Installer) WorkloadsBefore(progress *install.Progress) *workloads.Record {
	if progress == nil || progress.Stage == install.StageNew || progress.New.Install.Kind() != api.InstallPatches {
		return nil
	}
	before, err := p.readServicesBefore(&progress.New)
	if err != nil { // verifyServices reports this error
		return nil
	}
	return &before.Record
}

// verifyServices returns an error if a service or container that ran before the install does not run now, or if a new service has
// failed. It waits for services that are still starting, for example after a reboot.
func (p *Installer) verifyServices(ctx context.Context, job *install.Job) error {
	before, err := p.readServicesBefore(&job.New)
	if err != nil {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	w := p.newServiceWait(before)
	w.within = job.CheckWithin()
	p.tryIdleServices(ctx, w)
	for deadline := time.Now().Add(job.StepTimeout()); ; backoff.Sleep(ctx, install.ServicesPause) {
		now, err := before.Look(ctx, p.host.Machine)
		final := false
		if err == nil {
			final, err = w.evaluate(now)
		}
		switch {
		case ctx.Err() != nil:
			return transaction.ErrDetached // the agent is stopping, and repeats this stage at its next start
		case final || (err != nil && time.Now().After(deadline)):
			return err
		}
	}
}

// JudgeFailure returns the error with which an install fails after Verify has returned err. A patch set that has stopped services
// is not always rolled back for that alone. In that case the health checks run too, because their failure does cause a rollback.
func (p *Installer) JudgeFailure(ctx context.Context, job *install.Job, err error, runHealthChecks func() error) error {
	down, ok := errors.AsType[servicesError](err)
	if !ok {
		return err
	}
	defer job.Out.Add(workloads.LastLines(ctx, p.host.Machine.System, down...)) // deferred, because the health checks overwrite the output
	if job.Victims != nil {
		return err
	}
	if slices.ContainsFunc(job.Spec().Checks, down.affectsCheck) { // fail now, because a service that keeps crashing could pass a single round of checks
		return api.Failf(api.ErrorHealth, "%w", err)
	}
	unhealthy := runHealthChecks()
	if ctx.Err() != nil {
		return transaction.ErrDetached // the agent is stopping, and repeats this stage at its next start
	}
	if unhealthy != nil {
		return fmt.Errorf("%w; %w", err, unhealthy)
	}
	return err
}

// serviceWait holds the state between repeated checks of the services and containers after an install.
type serviceWait struct {
	before   *running
	rebooted bool
	within   time.Duration // how long a workload may take to recover

	since time.Time                     // start of the wait: the first check, or the last one at which services were still starting
	last  map[string]workloads.Workload // the workloads at the previous check
	fine  bool                          // the previous check found nothing down
}

// newServiceWait returns the state for repeated checks of the services. before is the record from before the install. The
// function modifies that record, so that services and containers which hooks have stopped do not count as broken.
func (p *Installer) newServiceWait(before *running) *serviceWait {
	boot, _ := p.host.BootID()
	w := &serviceWait{before: before, rebooted: before.BootID != "" && boot != before.BootID, since: time.Now()}
	for _, name := range before.Drained {
		if !w.rebooted || before.Daemons[name].Engine != "" {
			before.Excuse(name)
		}
	}
	return w
}

// evaluate compares the current services and containers with those before the install, and returns an error that
// names the ones that are down. final is true if the result is certain, and no further check is needed.
func (w *serviceWait) evaluate(now workloads.Snapshot) (final bool, err error) {
	if !w.rebooted {
		w.before.ForgetHabits(now)
	}
	if w.rebooted && now.Booting() {
		w.since = time.Now()
	}
	var down []string
	patience := stoppedWait
	for name, s := range now.All {
		if !w.isDown(name, now) {
			continue
		}
		down = append(down, name)
		isContainer := s.Engine != ""
		restarting := s.Retrying || s.Restarts > 0
		if w.rebooted || restarting || isContainer {
			// allow more time: the workload may still come up, and an engine starts its containers one by one
			patience = max(patience, w.within)
		}
		comingUp := s.Retrying || s.Running
		if w.rebooted && isContainer && comingUp {
			patience = max(patience, containersWait)
		}
		if s.Starting && s.Restarts == 0 {
			w.since = time.Now()
		}
	}
	final = w.fine || len(w.before.Daemons) == 0
	w.fine = len(down) == 0
	w.last = now.All
	if len(down) == 0 {
		return final, nil
	}
	slices.Sort(down)
	return time.Since(w.since) >= patience, servicesError(down)
}

// isDown reports whether a service or container is down in a way that the install may have caused. After a reboot, newly failed
// units are ignored, because they may fail at every boot. Units that are not enabled are ignored too, because the reboot itself
// has stopped them.
func (w *serviceWait) isDown(name string, now workloads.Snapshot) bool {
	s := now.All[name]
	was, ran := w.before.Daemons[name]
	switch w.before.FateOf(name, now) {
	case workloads.Died:
		return true
	case workloads.NewFailure:
		return !w.rebooted && !s.Retrying && !slices.Contains(w.before.stopped, name)
	case workloads.Stopped, workloads.Vanished:
		return was.Enabled || !w.rebooted
	default:
		restarted := w.last != nil && s.Restarts > w.last[name].Restarts
		return ran && restarted && !w.before.IsUnstable(name)
	}
}

// servicesError names the services and containers that an install has stopped.
type servicesError []string

func (e servicesError) Error() string {
	return failures.ServicesFailed + ": " + strings.Join(e, ", ")
}

// affectsCheck reports whether a health check tests one of the stopped services.
func (e servicesError) affectsCheck(c api.HealthCheck) bool {
	return c.Kind == api.CheckUnit && (slices.Contains(e, c.Target) || slices.Contains(e, c.Target+".service"))
}
