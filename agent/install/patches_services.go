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
	// servicesLooks is how many looks in a row must find a service down while systemd does nothing about it.
	servicesLooks = 3
)

// running is the content of fileRunning.
type running struct {
	BootID  string                    `json:"boot_id"`
	Daemons map[string]system.Service `json:"daemons"`
}

// recordServices records which services run before the install. If the last install has failed, its
// record still counts: it may be that install which stopped them.
func (p *patchInstaller) recordServices(ctx context.Context, job *Job) error {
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
	if !job.Kept && job.Old != nil && job.Old.Unproven {
		before, wasStopped, err := p.recorded(p.store.Files(job.Old, fileRunning), p.store.Files(job.Old, fileStopped))
		if err != nil {
			return err
		}
		if wasStopped != nil {
			stopped = slices.DeleteFunc(stopped, func(name string) bool { return !slices.Contains(wasStopped, name) })
		}
		for name, s := range before.Daemons {
			if disabled := s.Enabled && !services[name].Enabled; job.Old.Version == job.New.Version && !disabled {
				now.Daemons[name] = s
			}
		}
	}
	return errors.Join(
		durable.WriteJSON(p.store.Files(&job.New, fileRunning), now),
		durable.WriteFile(p.store.Files(&job.New, fileStopped), []byte(strings.Join(stopped, "\n")), 0o600),
	)
}

// recorded reads the files of recordServices. One that is missing gives a zero value.
func (p *patchInstaller) recorded(runningFile, stoppedFile string) (before running, stopped []string, err error) {
	if err := durable.ReadJSON(runningFile, maxServices, &before); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return before, nil, err
	}
	b, err := durable.ReadFile(stoppedFile, maxServices)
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
	before, stopped, err := p.recorded(p.store.Files(&job.New, fileRunning), p.store.Files(&job.New, fileStopped))
	if err != nil {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	boot, _ := p.host.BootID()
	deadline, last := time.Now().Add(job.timeout()), map[string]system.Service(nil)
	for bad := 0; ; {
		now, failed, err := p.services(ctx, slices.Collect(maps.Keys(before.Daemons))...)
		down, starting := before.down(now, last, slices.DeleteFunc(failed, func(name string) bool { return slices.Contains(stopped, name) }), boot)
		if err == nil && len(down) > 0 {
			err = fmt.Errorf("services have failed since the install: %s", strings.Join(down, ", "))
		}
		if err != nil && !starting {
			bad++
		}
		switch {
		case ctx.Err() != nil:
			return transaction.ErrDetached // the agent's next start looks again
		case err == nil && (last != nil || len(before.Daemons) == 0):
			return nil
		case err != nil && (bad >= servicesLooks || time.Now().After(deadline)):
			return err
		}
		if last = nil; err == nil {
			last = now
		}
		backoff.Sleep(ctx, servicesPause)
	}
}

// down returns the services that the install may have stopped, and whether all of them are still
// starting. last is the previous look or nil, and failed has the services that have failed since the install.
func (r *running) down(now, last map[string]system.Service, failed []string, boot string) (names []string, starting bool) {
	rebooted := r.BootID != "" && boot != r.BootID
	starting = true
	for name, was := range r.Daemons {
		s, known := now[name]
		if known && (s.Down() || (last != nil && s.Restarts > last[name].Restarts)) && (was.Enabled || !rebooted) {
			names, starting = append(names, name), starting && s.Starting
		}
	}
	for _, name := range failed { // after a reboot, these may be units that fail at every boot
		if _, ran := r.Daemons[name]; !ran && !rebooted && now[name].Daemon() {
			names, starting = append(names, name), false
		}
	}
	slices.Sort(names)
	return names, starting && len(names) > 0
}
