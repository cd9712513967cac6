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
	"redflag/agent/workloads"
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

// victim is a service, a container or a health check. Agents up to 1.1.0 have recorded a container's ID instead of its name.
type victim struct {
	Service   string          `json:"service,omitempty"`
	Container string          `json:"container,omitempty"`
	Check     api.HealthCheck `json:"check,omitzero"`
}

// workload returns the name of the victim in package workloads, or "" for a check.
func (v victim) workload() string {
	if v.Container != "" {
		return workloads.ContainerName(v.Container)
	}
	return v.Service
}

// harm is something that a patch set has broken.
type harm struct {
	victim

	Set    string `json:"set"`
	BootID string `json:"boot_id,omitempty"`
	InSoak bool   `json:"in_soak,omitempty"`
	// Engine is that of a container.
	Engine string `json:"engine,omitempty"`
	// Enabled says that the service or container started with the machine.
	Enabled  bool `json:"enabled,omitempty"`
	Restarts int  `json:"restarts,omitempty"`
	// At is when Restarts was last seen to rise, or when a set last had the check.
	At time.Time `json:"at"`

	symptom string // at the last review
	dead    bool   // nothing suggests that it recovers by itself
}

// harmTo returns the harm to a workload. was is the workload before the change, or the zero value.
func harmTo(w, was workloads.Workload) harm {
	h := harm{victim: victim{Service: w.Name}, Engine: w.Engine, Enabled: was.Enabled || w.Enabled, Restarts: w.Restarts}
	if w.Engine != "" {
		h.victim = victim{Container: w.Container()}
	}
	return h
}

// expecting returns a record with which a look finds the victims, also if they are no longer there.
func expecting(all []harm) *workloads.Record {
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
	before, err := p.recorded(set)
	if err != nil {
		return err
	}
	w := p.newServiceWait(before)
	now, err := before.Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	w.last = before.Daemons // so that each restart since then counts
	_, err = w.look(now)
	down, _ := errors.AsType[servicesError](err)
	found := failingChecks(ctx, before.Checks)
	for _, name := range down {
		found = append(found, harmTo(now.All[name], before.Daemons[name]))
	}
	return p.addHarm(set, found)
}

// SoakFailed remembers what has failed in the soak of a patch set: its health checks, and the broken services and containers.
func (e *Engine) SoakFailed(ctx context.Context, set *versions.Record, broken []workloads.Workload) error {
	if set == nil || set.Install.Kind() != api.InstallPatches {
		return nil
	}
	found := failingChecks(ctx, set.Install.Checks)
	for _, w := range broken {
		h := harmTo(w, w)
		h.InSoak = true
		found = append(found, h)
	}
	return e.patches().addHarm(set, found)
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
	now, err := expecting(all).Look(ctx, p.host.Machine)
	if err != nil {
		return nil, err
	}
	boot, _ := p.host.BootID()
	for _, h := range all {
		if h.workload() != "" {
			h.review(now, boot)
		} else if err := p.reviewCheck(ctx, &h, job.how().Checks); err != nil {
			return nil, err
		}
		if h.symptom != "" {
			left = append(left, h)
		}
	}
	return left, durable.WriteJSON(p.store.Path(job.New.Name, fileHarm), left)
}

// review sets the symptom of a service or a container, unless it has recovered or is given up.
func (h *harm) review(now workloads.Snapshot, boot string) {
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
	case h.loops(w.Restarts):
		h.symptom = h.workload() + " keeps restarting"
	}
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
