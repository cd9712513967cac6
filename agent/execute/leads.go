package execute

import (
	"context"
	"slices"
	"time"

	"redflag/agent/versions"
	"redflag/api"
	"redflag/trust"
)

const (
	// nudgePause is the least time between two polls on behalf of neighbours, and nudgeWait how long neighbours
	// wait for the answer to one.
	nudgePause = time.Minute
	nudgeWait  = 15 * time.Second
)

// nudge is the last poll that the question of a neighbour has caused.
type nudge struct {
	at   time.Time
	open bool // it has no answer yet
}

// Leads implements mirror.Commands. The command may still wait at the node for this machine's next poll, so the
// question causes that poll.
func (e *Executor) Leads(artifact, version string) bool {
	if api.CheckID("artifact", artifact) != nil {
		return false
	}
	if cur, err := e.versions.Current(artifact); err != nil || cur == nil || cur.Version == version {
		return false
	}
	wanted := func(c *api.Command) bool {
		return (c.Kind == api.KindInstall || c.Kind == api.KindUpdateAgent) && c.Artifact == artifact && c.Version == version
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := slices.IndexFunc(e.tasks, func(t *task) bool { return wanted(&t.cmd) }); i >= 0 {
		t := e.tasks[i]
		return !t.follows && t.progress.Waiting == "" && !t.has(useOfMachine) && !t.has(noReturn)
	}
	ids, _ := e.journal.Held() // a poll stores its commands before they have tasks
	if len(ids) <= maxTasks && slices.ContainsFunc(ids, func(id string) bool { en, _ := e.journal.Get(id); return en != nil && wanted(&en.Command) }) {
		return true
	}
	if !e.unreachable && time.Since(e.nudge.at) >= nudgePause {
		e.nudge = nudge{time.Now(), true}
		e.requestPoll()
	}
	return e.nudge.open && !e.unreachable && time.Since(e.nudge.at) < nudgeWait
}

// follow lets the neighbours fetch a version first if this machine can use no delta for it. The layers of an
// installed version are bases, even if its payload is none. Machines that follow never lead, so no two wait for each other.
func (e *Executor) follow(ctx context.Context, t *task, target trust.Target, cur *versions.Record) error {
	how := target.Custom.Install
	pulls := how != nil && len(how.Images) > 0
	if pulls && cur != nil {
		return nil
	}
	e.update(func() { t.follows = true })
	if t.hurries() || how.Kind() == api.InstallPatches || !pulls && target.Length <= api.SmallContent {
		return nil
	}
	e.setPhase(t, api.PhaseDownloading)
	return e.withLink(ctx, t, func() error {
		e.mirror.Follow(ctx, target.Custom.Name, target.Custom.Version)
		return context.Cause(ctx)
	})
}

// comesWhole reports whether the site pays for the whole payload anyway. An urgent command takes the delta rather
// than wait for that download.
func (e *Executor) comesWhole(ctx context.Context, t *task, target, delta trust.Target) bool {
	if t.hurries() || target.Length <= api.SmallContent || e.payloads.Stored(delta.Custom.InfoHash) > 0 {
		return false
	}
	length, sum := target.Content()
	return e.mirror.ComesWhole(ctx, api.Content{SHA256: sum, Size: length}) || e.payloads.InSite(ctx, target.Custom.InfoHash)
}
