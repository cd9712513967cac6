package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"redflag/agent/install/checks"
	"redflag/agent/system"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
)

// The agent remembers what the install or the soak of a patch set has broken, until it works again or is given up.
// Until then a retry of that set fails. Other sets are not blamed for it, and the machine proves none of them.

const (
	fileHarm = "harm.json"
	// A service that kept restarting has recovered after so long without a restart. A soak finds slower loops.
	calmAfterInstall = time.Minute
	calmAfterSoak    = time.Hour
	// checkLasts is how long a failing check counts after the last set that had it. It outlasts a monthly policy's pause.
	checkLasts = 45 * 24 * time.Hour
)

// victim is a service, the ID of a container, or a health check.
type victim struct {
	Service   string          `json:"service,omitempty"`
	Container string          `json:"container,omitempty"`
	Check     api.HealthCheck `json:"check,omitzero"`
}

// harm is something that a patch set has broken.
type harm struct {
	victim

	Set    string `json:"set"`
	BootID string `json:"boot_id,omitempty"`
	InSoak bool   `json:"in_soak,omitempty"`
	// Enabled says that the service started with the machine.
	Enabled  bool `json:"enabled,omitempty"`
	Restarts int  `json:"restarts,omitempty"`
	// At is when Restarts was last seen to rise, or when a set last had the check.
	At time.Time `json:"at"`

	symptom string // at the last review
	dead    bool   // nothing suggests that it recovers by itself
}

func (p *patchInstaller) readHarm(artifact string) (all []harm, err error) {
	path := p.store.Path(artifact, fileHarm)
	if err := durable.ReadJSON(path, maxServices, &all); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read what earlier patch sets have broken: %w; if the machine is healthy, delete %s", err, path)
	}
	return all, nil
}

// addHarm blames a set for what no other has broken before.
func (p *patchInstaller) addHarm(set *versions.Record, more []harm) error {
	all, err := p.readHarm(set.Name)
	if err != nil {
		return err
	}
	for _, h := range more {
		h.Set = set.Version
		h.At = time.Now()
		h.BootID, _ = p.host.BootID() // without one the machine does not restart either
		if !slices.ContainsFunc(all, func(known harm) bool { return known.victim == h.victim }) {
			all = append(all, h)
		}
	}
	return durable.WriteJSON(p.store.Path(set.Name, fileHarm), all)
}

// noteHarm remembers what has worked before the failed install of a set, and does not now.
func (p *patchInstaller) noteHarm(ctx context.Context, set *versions.Record) error {
	before, stopped, err := p.recorded(set)
	if err != nil {
		return err
	}
	w := p.newServiceWait(before, stopped)
	now, failed, err := p.services(ctx, w.daemons()...)
	if err != nil {
		return err
	}
	w.last = w.before // so that each restart since then counts
	_, err = w.look(now, failed)
	down, _ := errors.AsType[servicesError](err)
	found := failingChecks(ctx, before.Checks)
	for _, name := range down {
		enabled := before.Daemons[name].Enabled || now[name].Enabled
		found = append(found, harm{victim: victim{Service: name}, Enabled: enabled, Restarts: now[name].Restarts})
	}
	return p.addHarm(set, found)
}

// SoakFailed remembers what has failed in the soak of a patch set. broken has names of services and IDs of containers.
func (e *Engine) SoakFailed(ctx context.Context, set *versions.Record, broken []string) error {
	if set == nil || set.Install.Kind() != api.InstallPatches {
		return nil
	}
	found := failingChecks(ctx, set.Install.Checks)
	containers, _ := e.Host.Machine.Containers(ctx) // an engine that is down is among the services
	services, err := e.Host.Machine.Services(ctx, broken...)
	for _, id := range broken {
		h := harm{victim: victim{Service: id}, Enabled: services[id].Enabled, Restarts: services[id].Restarts}
		if c, ok := containers[id]; ok {
			h = harm{victim: victim{Container: id}, Restarts: c.Restarts}
		}
		h.InSoak = true
		found = append(found, h)
	}
	return errors.Join(err, e.patches().addHarm(set, found))
}

func runCheck(ctx context.Context, c api.HealthCheck) error {
	return checks.Run(ctx, []api.HealthCheck{c}, io.Discard)
}

func failingChecks(ctx context.Context, all []api.HealthCheck) (found []harm) {
	for _, c := range all {
		if runCheck(ctx, c) != nil {
			found = append(found, harm{victim: victim{Check: c}})
		}
	}
	return found
}

// checksOf returns the health checks by which a job is judged: all but those that another patch set has broken.
func (e *Engine) checksOf(job *Job) []api.HealthCheck {
	known, _ := e.patches().readHarm(job.New.Name) // after an error none is excused
	return slices.DeleteFunc(slices.Clone(job.how().Checks), func(c api.HealthCheck) bool {
		return slices.ContainsFunc(known, func(h harm) bool { return h.Check == c && h.Set != job.New.Version })
	})
}

// ownHarm returns what the job's set has broken earlier, and is still broken.
func (p *patchInstaller) ownHarm(ctx context.Context, job *Job) ([]harm, error) {
	all, err := p.reviewHarm(ctx, job)
	return slices.DeleteFunc(all, func(h harm) bool { return h.Set != job.New.Version }), err
}

// reviewHarm forgets what has recovered or was given up, and returns the rest.
func (p *patchInstaller) reviewHarm(ctx context.Context, job *Job) (left []harm, err error) {
	all, err := p.readHarm(job.New.Name)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	for _, h := range all {
		switch {
		case h.Service != "":
			err = p.reviewService(ctx, &h)
		case h.Container != "":
			err = p.reviewContainer(ctx, &h)
		default:
			err = p.reviewCheck(ctx, &h, job.how().Checks)
		}
		if err != nil {
			return nil, err
		}
		if h.symptom != "" {
			left = append(left, h)
		}
	}
	return left, durable.WriteJSON(p.store.Path(job.New.Name, fileHarm), left)
}

func (p *patchInstaller) reviewService(ctx context.Context, h *harm) error {
	all, failed, err := p.services(ctx, h.Service)
	if err != nil {
		return err
	}
	s, loaded := all[h.Service]
	boot, _ := p.host.BootID()
	disabled := h.Enabled && !s.Enabled
	endedWithBoot := !s.Enabled && boot != h.BootID
	switch {
	case disabled || s.Removed:
	case slices.Contains(failed, h.Service), loaded && s.Down() && !endedWithBoot:
		h.symptom = h.Service + " is down"
		h.dead = !s.Starting && !s.Retrying
	case h.loops(s.Restarts):
		h.symptom = h.Service + " keeps restarting"
	}
	return nil
}

func (p *patchInstaller) reviewContainer(ctx context.Context, h *harm) error {
	all, err := p.host.Machine.Containers(ctx)
	if c := all[h.Container]; h.loops(c.Restarts) {
		h.symptom = "container " + c.Name + " keeps restarting"
	}
	return err
}

// loops takes the present count of restarts, and reports whether they may be going on.
func (h *harm) loops(restarts int) bool {
	if restarts != h.Restarts {
		h.Restarts = restarts
		h.At = time.Now()
	}
	calm := calmAfterInstall
	if h.InSoak {
		calm = calmAfterSoak
	}
	return restarts > 0 && time.Since(h.At) < calm
}

// reviewCheck runs a check again, unless it is given up. wanted are the checks of the present set.
func (p *patchInstaller) reviewCheck(ctx context.Context, h *harm, wanted []api.HealthCheck) error {
	switch {
	case slices.Contains(wanted, h.Check):
		h.At = time.Now()
	case time.Since(h.At) > checkLasts:
		return nil
	case h.Check.Kind == api.CheckUnit:
		all, _, err := p.services(ctx, h.Check.Target)
		if err != nil || isDisabled(all, h.Check.Target) {
			return err
		}
	}
	if err := runCheck(ctx, h.Check); err != nil {
		h.symptom = "a health check fails: " + err.Error()
	}
	return nil
}

func isDisabled(all map[string]system.Service, unit string) bool {
	s, ok := all[unit]
	if !ok {
		s, ok = all[unit+".service"]
	}
	return ok && !s.Enabled
}
