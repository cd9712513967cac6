package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/transaction"
	"redflag/agent/versions"
	"redflag/agent/workloads"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
	"redflag/internal/failures"
)

// Files in a version's directory that describe the services and containers before its install.
const (
	// fileStopped lists the services that were not running, one on each line. Agents of earlier versions
	// write and read it too, and a patch set can replace the agent.
	fileStopped = ".failed-services"
	fileRunning = ".running-services"
	maxServices = 1 << 20 // bytes
)

const (
	// servicesPause is the time between two looks at the services. One that crashes soon after each start
	// does not pass two looks.
	servicesPause = 2 * time.Second
	// stoppedWait is how long a service may be stopped while nothing suggests that it starts again.
	stoppedWait = 2 * servicesPause
	// containersWait is how long a container may keep crashing after a reboot. Docker starts all at once, so one may only
	// lack its database, and it doubles the pause after each crash.
	containersWait = 5 * time.Minute
)

// running is the content of fileRunning.
type running struct {
	workloads.Record

	BootID string `json:"boot_id"`
	// Drained lists the daemons that the hooks have stopped. Before the checks, only a restart starts the services among
	// them, and nothing starts the containers.
	Drained []string `json:"drained,omitempty"`
	// Checks has the health checks of the set that passed.
	Checks []api.HealthCheck `json:"checks,omitempty"`

	stopped []string // the content of fileStopped
}

// recordServices records which services and containers run, and which checks pass, before the install. One that the same
// set has broken earlier counts as running, and one that another set has broken does not.
func (p *patchInstaller) recordServices(ctx context.Context, job *Job) error {
	broken, err := p.reviewHarm(ctx, job)
	if err != nil && !job.Kept { // a rollback does without
		return err
	}
	now, err := expecting(broken).Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	if now.EngineErr != nil {
		fmt.Fprintf(&job.out.all, "containers are not checked after this install, because %v\n", now.EngineErr)
	}
	before := running{Record: *now.Record()}
	before.BootID, _ = p.host.BootID() // without one the machine does not restart either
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
	for _, c := range job.how().Checks {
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

// recordDrained records which services and containers have stopped since recordServices, while the owner's hooks ran.
func (p *patchInstaller) recordDrained(ctx context.Context, job *Job) error {
	before, err := p.recorded(&job.New)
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

// recorded reads the files of recordServices. One that is missing gives a zero value.
func (p *patchInstaller) recorded(set *versions.Record) (*running, error) {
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

// WorkingBefore returns what a patch set has recorded when it was staged, and nil for any other change. p may be nil.
func (e *Engine) WorkingBefore(p *Progress) *workloads.Record {
	if p == nil || p.Stage == StageNew || p.New.Install.Kind() != api.InstallPatches {
		return nil
	}
	before, err := e.patches().recorded(&p.New)
	if err != nil { // the checks report it
		return nil
	}
	return &before.Record
}

// verifyServices returns an error if a service or container that ran before the install does not run now, or a new service
// has failed. It waits for those that are still starting, as they are after a reboot.
func (p *patchInstaller) verifyServices(ctx context.Context, job *Job) error {
	before, err := p.recorded(&job.New)
	if err != nil {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	w := p.newServiceWait(before)
	w.within = job.checkWithin()
	for deadline := time.Now().Add(job.timeout()); ; backoff.Sleep(ctx, servicesPause) {
		now, err := before.Look(ctx, p.host.Machine)
		final := false
		if err == nil {
			final, err = w.look(now)
		}
		switch {
		case ctx.Err() != nil:
			return transaction.ErrDetached // the agent's next start looks again
		case final || (err != nil && time.Now().After(deadline)):
			return err
		}
	}
}

// serviceWait judges the services and containers after an install, look by look.
type serviceWait struct {
	before   *running
	rebooted bool
	within   time.Duration // how long one may take to recover

	since time.Time                     // the first look, or the last one at which systemd was starting services
	last  map[string]workloads.Workload // the previous look
	fine  bool                          // it has found nothing
}

// newServiceWait takes what recordServices has recorded, and changes it.
func (p *patchInstaller) newServiceWait(before *running) *serviceWait {
	boot, _ := p.host.BootID()
	w := &serviceWait{before: before, rebooted: before.BootID != "" && boot != before.BootID, since: time.Now()}
	for _, name := range before.Drained {
		if !w.rebooted || before.Daemons[name].Engine != "" {
			before.Excuse(name)
		}
	}
	return w
}

// look returns an error that names the services and containers which the install may have stopped. final is true if
// another look is not needed.
func (w *serviceWait) look(now workloads.Snapshot) (final bool, err error) {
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
		if w.rebooted || s.Retrying || s.Restarts > 0 || s.Engine != "" { // an engine starts its containers one by one
			patience = max(patience, w.within)
		}
		if w.rebooted && s.Engine != "" && (s.Retrying || s.Running) {
			patience = max(patience, containersWait)
		}
		if s.Starting && s.Restarts == 0 {
			w.since = time.Now()
		}
	}
	final, w.fine, w.last = w.fine || len(w.before.Daemons) == 0, len(down) == 0, now.All
	if len(down) == 0 {
		return final, nil
	}
	slices.Sort(down)
	return time.Since(w.since) >= patience, servicesError(down)
}

// isDown reports whether a workload counts against the install. After a reboot, a new failure may be one of every boot, and a
// workload that is not enabled has been ended by that reboot, and not by a package.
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

// fails reports whether a health check asks for one of the services.
func (e servicesError) fails(c api.HealthCheck) bool {
	return c.Kind == api.CheckUnit && (slices.Contains(e, c.Target) || slices.Contains(e, c.Target+".service"))
}
