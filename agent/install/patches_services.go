package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/transaction"
	"redflag/agent/system"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
)

// Files in a version's directory that describe the services before its install.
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
)

// running is the content of fileRunning.
type running struct {
	BootID  string                    `json:"boot_id"`
	Daemons map[string]system.Service `json:"daemons"`
	// Drained lists the daemons that the hooks have stopped. Only a restart starts them before the checks.
	Drained []string `json:"drained,omitempty"`
	// Checks has the health checks of the set that passed.
	Checks []api.HealthCheck `json:"checks,omitempty"`
}

// recordServices records which services run and which checks pass before the install. A service that the same
// set has broken earlier counts as running, and one that another set has broken does not.
func (p *patchInstaller) recordServices(ctx context.Context, job *Job) error {
	broken, err := p.reviewHarm(ctx, job)
	if err != nil && !job.Kept { // a rollback does without
		return err
	}
	services, stopped, err := p.services(ctx)
	if err != nil {
		return err
	}
	now := running{Daemons: map[string]system.Service{}}
	now.BootID, _ = p.host.BootID() // without one the machine does not restart either
	for _, s := range services {
		if !s.Running {
			stopped = append(stopped, s.Name)
		} else if s.Daemon() {
			now.Daemons[s.Name] = s
		}
	}
	for _, h := range broken {
		s, loaded := services[h.Service]
		if h.Set != job.New.Version {
			delete(now.Daemons, h.Service)
			stopped = append(stopped, h.Service)
			continue
		}
		stopped = slices.DeleteFunc(stopped, func(name string) bool { return name == h.Service })
		if loaded {
			s.Restarts = 0 // they are no habit of the service
			now.Daemons[h.Service] = s
		}
	}
	for _, c := range job.how().Checks {
		if runCheck(ctx, c) == nil {
			now.Checks = append(now.Checks, c)
		}
	}
	return errors.Join(
		durable.WriteJSON(p.store.Files(&job.New, fileRunning), now),
		durable.WriteFile(p.store.Files(&job.New, fileStopped), []byte(strings.Join(stopped, "\n")), 0o600),
	)
}

// recordDrained records which services have stopped since recordServices, while the owner's hooks ran.
func (p *patchInstaller) recordDrained(ctx context.Context, job *Job) error {
	file := p.store.Files(&job.New, fileRunning)
	before, _, err := p.recorded(&job.New)
	if err != nil || len(before.Daemons) == 0 {
		return err
	}
	now, _, err := p.services(ctx)
	if err != nil {
		return err
	}
	for name, was := range before.Daemons {
		if was.Running && !now[name].Running && !now[name].Retrying {
			before.Drained = append(before.Drained, name)
		}
	}
	if len(before.Drained) == 0 {
		return nil
	}
	return durable.WriteJSON(file, before)
}

// recorded reads the files of recordServices. One that is missing gives a zero value.
func (p *patchInstaller) recorded(set *versions.Record) (before running, stopped []string, err error) {
	if err := durable.ReadJSON(p.store.Files(set, fileRunning), maxServices, &before); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return before, nil, err
	}
	b, err := durable.ReadFile(p.store.Files(set, fileStopped), maxServices)
	if errors.Is(err, fs.ErrNotExist) {
		return before, nil, nil
	}
	return before, strings.Split(string(b), "\n"), err
}

// services returns the machine's services, and the names of those that have failed.
func (p *patchInstaller) services(ctx context.Context, named ...string) (all map[string]system.Service, failed []string, err error) {
	if all, err = p.host.Machine.Services(ctx, named...); err == nil {
		failed, err = p.host.Machine.FailedServices(ctx)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("ask systemd for its services: %w", err)
	}
	return all, failed, nil
}

// verifyServices returns an error if a service that ran before the install does not run now, or a new one
// has failed. It waits for services that are still starting, as they are after a reboot.
func (p *patchInstaller) verifyServices(ctx context.Context, job *Job) error {
	before, stopped, err := p.recorded(&job.New)
	if err != nil {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	w := p.newServiceWait(before, stopped)
	w.within = job.checkWithin()
	for deadline := time.Now().Add(job.timeout()); ; backoff.Sleep(ctx, servicesPause) {
		now, failed, err := p.services(ctx, w.daemons()...)
		final := false
		if err == nil {
			final, err = w.look(now, failed)
		}
		switch {
		case ctx.Err() != nil:
			return transaction.ErrDetached // the agent's next start looks again
		case final || (err != nil && time.Now().After(deadline)):
			return err
		}
	}
}

// serviceWait judges the services after an install, look by look.
type serviceWait struct {
	before   map[string]system.Service // the daemons that ran
	stopped  []string                  // the services that did not
	rebooted bool
	within   time.Duration // how long a service may take to recover

	since time.Time                 // the first look, or the last one at which systemd was starting services
	last  map[string]system.Service // the previous look
	fine  bool                      // it has found nothing
}

// newServiceWait takes what recordServices has recorded.
func (p *patchInstaller) newServiceWait(before running, stopped []string) *serviceWait {
	boot, _ := p.host.BootID()
	w := &serviceWait{before: before.Daemons, stopped: stopped, rebooted: before.BootID != "" && boot != before.BootID, since: time.Now()}
	if !w.rebooted {
		maps.DeleteFunc(w.before, func(name string, _ system.Service) bool { return slices.Contains(before.Drained, name) })
		w.stopped = append(w.stopped, before.Drained...)
	}
	return w
}

func (w *serviceWait) daemons() []string { return slices.Collect(maps.Keys(w.before)) }

// look returns an error that names the services which the install may have stopped. final is true if
// another look is not needed.
func (w *serviceWait) look(now map[string]system.Service, failed []string) (final bool, err error) {
	var down []string
	patience := stoppedWait
	for name, s := range now {
		was, ran := w.before[name]
		restarted := w.last != nil && s.Restarts > w.last[name].Restarts
		unstable := was.Restarts >= system.HabitualRestarts && (s.Retrying || restarted) && (w.rebooted || s.Restarts >= was.Restarts)
		isDown := ran && (s.Down() || restarted) && !unstable && (was.Enabled || !w.rebooted)
		if isDown {
			down = append(down, name)
		}
		if isDown && (w.rebooted || s.Retrying || s.Restarts > 0) {
			patience = w.within
		}
		if s.Starting && (isDown || w.rebooted) && s.Restarts == 0 {
			w.since = time.Now()
		}
	}
	for _, name := range failed { // after a reboot, these may be units that fail at every boot
		if _, ran := w.before[name]; !ran && !w.rebooted && !slices.Contains(w.stopped, name) && now[name].Daemon() {
			down = append(down, name)
		}
	}
	final, w.fine, w.last = w.fine || len(w.before) == 0, len(down) == 0, now
	if len(down) == 0 {
		return final, nil
	}
	slices.Sort(down)
	return time.Since(w.since) >= patience, servicesError(down)
}

// servicesError names the services that an install has stopped.
type servicesError []string

func (e servicesError) Error() string {
	return "services have failed since the install: " + strings.Join(e, ", ")
}

// fails reports whether a health check asks for one of the services.
func (e servicesError) fails(c api.HealthCheck) bool {
	return c.Kind == api.CheckUnit && (slices.Contains(e, c.Target) || slices.Contains(e, c.Target+".service"))
}
