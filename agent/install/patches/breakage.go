package patches

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/install/checks"
	"redflag/api"
	"redflag/internal/base/durable"
)

// The agent remembers each service, container or health check that a patch set has broken, until it works again or
// is disabled. Until then, a retry of that set fails. Other sets are not blamed for it, but the machine does not
// count as evidence that they are good.

const (
	fileBreakage = "harm.json"
	// A service that kept restarting counts as recovered after this long without a restart. The time is longer for
	// one that failed during the soak (the observation after an install), which finds slower crash loops.
	calmAfterInstall = time.Minute
	calmAfterSoak    = time.Hour
	// checkLasts is how long a failing health check is remembered after the last patch set that used it. It is
	// longer than the gap between two monthly sets.
	checkLasts = 45 * 24 * time.Hour
)

// victim identifies what a patch set has broken: a service, a container or a health check. A stored record may
// have a container's ID instead of its name.
type victim struct {
	Service   string          `json:"service,omitempty"`
	Container string          `json:"container,omitempty"`
	Check     api.HealthCheck `json:"check,omitzero"`
}

// workload returns the name under which package workloads knows the service or container, or "" for a health check.
func (v victim) workload() string {
	if v.Container != "" {
		return workloads.ContainerName(v.Container)
	}
	return v.Service
}

// breakage records a service, container or health check that a patch set has broken.
type breakage struct {
	victim

	Set    string `json:"set"`
	BootID string `json:"boot_id,omitempty"`
	InSoak bool   `json:"in_soak,omitempty"`
	// Engine is the container engine, such as docker; empty unless this is a container.
	Engine string `json:"engine,omitempty"`
	// Enabled is true if the service or container was set to start at boot.
	Enabled  bool `json:"enabled,omitempty"`
	Restarts int  `json:"restarts,omitempty"`
	// At is when the restart count last changed or, for a health check, when a patch set last used it.
	At time.Time `json:"at"`

	symptom string // what was wrong at the last review; empty if it has recovered
	dead    bool   // it is down, and nothing is trying to start it
}

// breakageOf returns the record for a broken service or container w. was is its state before the change, or the zero
// value.
func breakageOf(w, was workloads.Workload) breakage {
	h := breakage{victim: victim{Service: w.Name}, Engine: w.Engine, Enabled: was.Enabled || w.Enabled, Restarts: w.Restarts}
	if w.Engine != "" {
		h.victim = victim{Container: w.Container()}
	}
	return h
}

// workloadsOf returns a record that lists the broken services and containers, so that Record.Look reports them even
// if they no longer exist.
func workloadsOf(all []breakage) *workloads.Record {
	r := &workloads.Record{Daemons: map[string]workloads.Workload{}}
	for _, h := range all {
		w := workloads.Workload{Engine: h.Engine}
		w.Name = h.workload()
		w.Enabled = h.Enabled
		if h.Service != "" || h.Engine != "" {
			r.Daemons[w.Name] = w
		}
		if h.Engine != "" {
			r.Engines = append(r.Engines, h.Engine)
		}
	}
	return r
}

func (p *Installer) readBreakage(artifact string) (all []breakage, err error) {
	path := p.store.Path(artifact, fileBreakage)
	if err := durable.ReadJSON(path, maxServices, &all); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read what earlier patch sets have broken: %w; if the machine is healthy, delete %s", err, path)
	}
	return all, nil
}

// addBreakage records that a patch set has broken the services, containers or health checks in more. Entries that are already
// recorded are skipped, so that the set which broke them first keeps the blame.
func (p *Installer) addBreakage(set *versions.Record, more []breakage) error {
	p.breakage.Lock()
	defer p.breakage.Unlock()
	all, err := p.readBreakage(set.Name)
	if err != nil {
		return err
	}
	for _, h := range more {
		h.Set = set.Version
		h.At = time.Now()
		h.BootID, _ = p.host.BootID() // errors are ignored, because without a boot ID the machine is never rebooted
		if !slices.ContainsFunc(all, func(known breakage) bool { return known.victim == h.victim }) {
			all = append(all, h)
		}
	}
	return durable.WriteJSON(p.store.Path(set.Name, fileBreakage), all)
}

// recordBreakage records the services, containers and health checks that worked before the failed install of a patch
// set, and do not work now.
func (p *Installer) recordBreakage(ctx context.Context, set *versions.Record) error {
	before, err := p.readServicesBefore(set)
	if err != nil {
		return err
	}
	w := p.newServiceWait(before)
	now, err := before.Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	w.last = before.Daemons // compare with the state before the install, so that every restart since then counts
	_, err = w.evaluate(now)
	down, _ := errors.AsType[servicesError](err)
	found := failingChecks(ctx, before.Checks)
	for _, name := range down {
		found = append(found, breakageOf(now.All[name], before.Daemons[name]))
	}
	return p.addBreakage(set, found)
}

// SoakFailed records what has broken during the soak of a patch set (the observation after its install): the given
// services and containers, and the health checks that fail now.
func (p *Installer) SoakFailed(ctx context.Context, set *versions.Record, broken []workloads.Workload) error {
	if set == nil || set.Install.Kind() != api.InstallPatches {
		return nil
	}
	found := failingChecks(ctx, set.Install.Checks)
	for _, w := range broken {
		h := breakageOf(w, w)
		h.InSoak = true
		found = append(found, h)
	}
	return p.addBreakage(set, found)
}

func runCheck(ctx context.Context, c api.HealthCheck) error {
	return checks.Run(ctx, []api.HealthCheck{c}, io.Discard)
}

func failingChecks(ctx context.Context, all []api.HealthCheck) (found []breakage) {
	for _, c := range all {
		if runCheck(ctx, c) != nil {
			found = append(found, breakage{victim: victim{Check: c}})
		}
	}
	return found
}

// HealthChecks returns the job's health checks, without those that another patch set has already broken.
func (p *Installer) HealthChecks(job *install.Job) []api.HealthCheck {
	known, _ := p.readBreakage(job.New.Name) // if the record cannot be read, all checks apply
	return slices.DeleteFunc(slices.Clone(job.Spec().Checks), func(c api.HealthCheck) bool {
		return slices.ContainsFunc(known, func(h breakage) bool { return h.Check == c && h.Set != job.New.Version })
	})
}

// stillBrokenByThisSet returns the services, containers and health checks that an earlier attempt of the job's patch set has broken and
// that are still broken.
func (p *Installer) stillBrokenByThisSet(ctx context.Context, job *install.Job) ([]breakage, error) {
	all, err := p.reviewBreakage(ctx, job)
	return slices.DeleteFunc(all, func(h breakage) bool { return h.Set != job.New.Version }), err
}

// reviewBreakage checks all services, containers and health checks that patch sets have broken on this machine. It forgets the
// entries that work again or were disabled, and returns the rest.
func (p *Installer) reviewBreakage(ctx context.Context, job *install.Job) (left []breakage, err error) {
	p.breakage.Lock()
	defer p.breakage.Unlock()
	all, err := p.readBreakage(job.New.Name)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	now, err := workloadsOf(all).Look(ctx, p.host.Machine)
	if err != nil {
		return nil, err
	}
	boot, _ := p.host.BootID()
	for _, h := range all {
		if h.workload() != "" {
			h.updateSymptom(now, boot)
		} else if err := p.reviewCheck(ctx, &h, job.Spec().Checks); err != nil {
			return nil, err
		}
		if h.symptom != "" {
			left = append(left, h)
		}
	}
	return left, durable.WriteJSON(p.store.Path(job.New.Name, fileBreakage), left)
}

// updateSymptom sets h.symptom if the service or container is still down or keeps restarting. The symptom stays empty if the
// service or container has recovered, or was disabled or removed.
func (h *breakage) updateSymptom(now workloads.Snapshot, boot string) {
	if w, ok := now.ByID(h.Container); ok {
		h.Container = w.Container()
		h.Engine = w.Engine
	}
	w, found := now.All[h.workload()]
	disabled := h.Enabled && !w.Enabled
	endedWithBoot := !w.Enabled && boot != h.BootID
	mayEnd := w.Engine != "" && w.Task
	switch {
	case !found || disabled || w.Removed:
	case w.Failed && !w.Retrying && !mayEnd, w.Down() && !endedWithBoot && !mayEnd:
		h.symptom = h.workload() + " is down"
		h.dead = !w.Starting && !w.Retrying
	case h.keepsRestarting(w.Restarts):
		h.symptom = h.workload() + " keeps restarting"
	}
}

// keepsRestarting records the current restart count, and reports whether the workload has restarted so recently that
// it may still be in a crash loop.
func (h *breakage) keepsRestarting(restarts int) bool {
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

// reviewCheck runs a previously failed health check again, and sets h.symptom if it still fails. It skips a check
// that is no longer in use, or whose service is disabled. wanted lists the checks of the current patch set.
func (p *Installer) reviewCheck(ctx context.Context, h *breakage, wanted []api.HealthCheck) error {
	switch {
	case slices.Contains(wanted, h.Check):
		h.At = time.Now()
	case time.Since(h.At) > checkLasts:
		return nil
	case h.Check.Kind == api.CheckUnit:
		all, err := p.host.Machine.Services(ctx, h.Check.Target)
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
