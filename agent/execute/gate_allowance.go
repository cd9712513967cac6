package execute

import (
	"context"
	"errors"
	"slices"
	"time"

	"redflag/agent/fetch"
	"redflag/agent/link"
	"redflag/agent/local"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/meter"
	"redflag/internal/waits"
	"redflag/trust"
)

// allowancePause is the longest wait for one download. After it the command looks again what it needs.
const allowancePause = 24 * time.Hour

// beyondAllowance is in the output of a command that has not waited for the allowance.
const beyondAllowance = "The download did not fit into the site's monthly data cap. It went ahead, as urgent commands and rollbacks do.\n"

// priority returns how the downloads of a task compete for the allowance. The caller holds e.mu.
func (t *task) priority() link.Priority {
	switch {
	case t.hurries(), t.has(noReturn):
		return link.Urgent
	case t.cmd.Kind == api.KindPrefetchPatches, t.cmd.Kind == api.KindPrefetchImage:
		return link.Prefetch
	}
	return link.Normal
}

// uses reports whether a task may be getting packages or images from the mirror. The caller holds e.mu.
func (t *task) uses(purpose meter.Purpose) bool {
	if purpose == meter.Images {
		return t.has(useOfFiles) && (t.cmd.Kind == api.KindPrefetchImage || t.pulls)
	}
	kinds := []api.Kind{api.KindPrefetchPatches, api.KindRehearsePatches, api.KindScan}
	return t.has(useOfFiles) && (slices.Contains(kinds, t.cmd.Kind) || t.payload == api.InstallPatches)
}

// Priority implements fetch.Commands.
func (e *Executor) Priority(purpose meter.Purpose) (highest link.Priority, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	users := slices.DeleteFunc(slices.Clone(e.tasks), func(t *task) bool { return !t.uses(purpose) })
	onlyScans := !slices.ContainsFunc(users, func(t *task) bool { return t.cmd.Kind != api.KindScan })
	highest = link.Prefetch
	for _, t := range users {
		p := t.priority()
		if t.cmd.Kind == api.KindScan && !onlyScans { // an urgent scan must not take a patch set past the allowance
			p = link.Normal
		}
		highest, ok = max(highest, p), true
	}
	return highest, ok
}

// Postpone implements fetch.Commands.
func (e *Executor) Postpone(purpose meter.Purpose, held *link.OverAllowanceError) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range e.tasks {
		if t.uses(purpose) {
			t.postpone(held)
		}
	}
}

// postpone ends the attempt of a task whose download does not fit, unless it is urgent. The caller holds e.mu.
func (t *task) postpone(held *link.OverAllowanceError) {
	switch {
	case t.cmd.Kind == api.KindScan: // it reports the lists that are held back
	case t.priority() == link.Urgent:
		t.overdrawn = true
	case t.overAllowance == nil && t.pause != nil && held.Download.Priority != link.Urgent:
		t.overAllowance, t.needs = held, needsLink
		t.pause(errLater)
	}
}

// allowanceGate returns why a task waits for the allowance, or nil. Only the task's goroutine calls it.
func (e *Executor) allowanceGate(t *task) *wait {
	e.mu.Lock()
	held := t.overAllowance
	t.overAllowance = nil
	e.mu.Unlock()
	if held != nil {
		t.endTicket()
		t.ticket, t.ticketEnds = e.link.Wait(held), time.Now().Add(allowancePause)
	}
	if t.ticket != nil && time.Now().Before(t.ticketEnds) {
		if reason := t.ticket.Waits(); reason != "" {
			return &wait{Wait: waits.Because(waits.Allowance, reason), until: t.ticketEnds}
		}
	}
	t.endTicket()
	return nil
}

func (t *task) endTicket() {
	t.ticket.End()
	t.ticket = nil
}

// payFor returns the ticket for the download of a payload. If that does not fit, now or later, the attempt ends with errLater.
func (e *Executor) payFor(ctx context.Context, t *task, target trust.Target) (*link.Ticket, error) {
	hash, whole := target.Custom.InfoHash, t.whole
	d := link.Download{
		Name:     hash,
		Missing:  func() int64 { return max(0, target.Length-e.payloads.Stored(hash)) },
		InSite:   func(ctx context.Context) bool { return e.payloads.InSite(ctx, hash) },
		Imported: func(ctx context.Context) bool { return whole.Size > 0 && e.mirror.OnStick(ctx, whole) },
	}
	e.update(func() { d.Priority = t.priority() })
	hold := func(held *link.OverAllowanceError) { e.update(func() { t.postpone(held) }) }
	if held := e.link.Afford(d); held != nil && d.Priority == link.Urgent && !d.InSite(ctx) {
		hold(held)
	}
	ticket, err := e.link.Begin(ctx, d, hold)
	if held, ok := errors.AsType[*link.OverAllowanceError](err); ok {
		hold(held)
		return nil, errLater
	}
	return ticket, err
}

// affordPackages returns the install.Job.Afford of a task. It also makes sure that the mirror keeps what the task
// fetches for later.
func (e *Executor) affordPackages(t *task) patchset.Afford {
	return func(ctx context.Context, set *api.PatchSet, changes []api.PackageChange, request func(api.PatchPackage) local.Request) error {
		var files []fetch.Needed
		var size int64
		for _, c := range changes {
			same := func(p api.PatchPackage) bool { return p.Name == c.Name && p.Arch == c.Arch && p.Version == c.Version }
			if i := slices.IndexFunc(set.Packages, same); i >= 0 {
				files = append(files, fetch.Package(set.Packages[i], request))
				size += set.Packages[i].Size
			}
		}
		if t.cmd.Kind == api.KindPrefetchPatches {
			if quota := e.settings().Bytes(api.SettingAgentMirror); size > quota {
				return api.Failf(api.ErrorDisk, "the packages need %s, but the package cache of this machine is limited to %s; raise the setting %s, or use redflag rollout create --fetch-ahead", api.Bytes(size), api.Bytes(quota), api.SettingAgentMirror)
			}
		} else if t.terms.FetchAhead || set.Upgrade != nil { // an upgrade can exceed the quota, and would be fetched twice
			e.pin(t, set, files)
		}
		if !e.link.Limited() {
			return nil
		}
		return e.mirror.Afford(ctx, meter.Packages, files)
	}
}

// affordImages ends the attempt of a task with errLater if the images of its version do not fit. That fetches their
// manifests, which is of use without an allowance too: an engine soon gives up on a slow one, and goes to the registry.
func (e *Executor) affordImages(ctx context.Context, t *task, pinned []string) error {
	if t.cmd.Kind == api.KindRollback || !e.link.Limited() && (e.images == nil || !e.images.Serves() || e.offline()) {
		return nil
	}
	return e.withLink(ctx, t, func() error { return e.images.Afford(ctx, pinned) })
}
