package fetch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/agent/link"
	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

// Commands are the agent's running commands. Package managers and engines do not say for whom they fetch,
// so a file counts for every command that needs files of its kind.
type Commands interface {
	// Priority returns the highest priority among them, and false if there is none.
	Priority(meter.Purpose) (link.Priority, bool)
	// Postpone tells them that a download does not fit. All wait for it, except for the urgent ones.
	Postpone(meter.Purpose, *link.OverAllowanceError)
	// Pinned reports whether one of them needs a file to stay, and PinnedBytes the size of all such files.
	Pinned(sha256 string) bool
	PinnedBytes() int64
	// Patient reports whether one of them is downloading, and waits if the link is lost.
	Patient(meter.Purpose) bool
	// LastAnswer returns when the cluster has answered the last poll, or zero if it has not.
	LastAnswer() time.Time
	// UseOf says what they do with a version, or returns "" if none asks for it.
	UseOf(artifact, version string) string
	// Imported tells them that a machine of the site has imported files.
	Imported()
	// Leads reports whether one of them is about to fetch a version, or fetches it, and may use deltas for that.
	Leads(artifact, version string) bool
}

// ServeCommands tells the mirror for whom it fetches.
func (m *Mirror) ServeCommands(c Commands) { m.commands.Store(&c) }

// room returns how many bytes the store may use: pinned files do not count against the quota.
func (m *Mirror) room() int64 {
	if c := m.commands.Load(); c != nil {
		return m.Quota() + (*c).PinnedBytes()
	}
	return m.Quota()
}

func (m *Mirror) pinned(sha256 string) bool {
	c := m.commands.Load()
	return c != nil && (*c).Pinned(sha256)
}

// rank returns the place of a file in the queue, and false if no command needs files of its kind.
func (m *Mirror) rank(purpose meter.Purpose) (link.Priority, bool) {
	if c := m.commands.Load(); c != nil {
		if p, ok := (*c).Priority(purpose); ok {
			return p, true
		}
	}
	return link.Normal, false
}

// priority returns how a file competes for the allowance.
func (m *Mirror) priority(purpose meter.Purpose) link.Priority {
	p, commanded := m.rank(purpose)
	if !commanded && purpose == meter.Images { // an engine would go to the registry, where nothing is shared or counted
		return link.Urgent
	}
	return p
}

// inSwarmOfSite reports whether a neighbour has large content, or has charged the allowance for it.
func (m *Mirror) inSwarmOfSite(ctx context.Context, c api.Content) bool {
	s := m.survey(ctx, c, nil)
	return s.holder != "" && s.role == ""
}

// postpone makes commands wait, and returns the error for package managers.
func (m *Mirror) postpone(purpose meter.Purpose, held *link.OverAllowanceError) error {
	if c := m.commands.Load(); c != nil {
		(*c).Postpone(purpose, held)
	}
	return fmt.Errorf("%w: %w", contentstore.ErrHeld, held)
}

// paid runs fetch, which gets content over the site's link, if that fits into the allowance.
func (m *Mirror) paid(ctx context.Context, c api.Content, h hint, fetch func(context.Context) error) error {
	purpose := h.purpose(c)
	d := link.Download{Name: c.SHA256, Priority: m.priority(purpose), Missing: func() int64 { return max(0, c.Size-m.stored(c)) }}
	if !h.secret {
		d.Imported = func(ctx context.Context) bool { return m.stickHas(ctx, c) }
		d.InSite = func(ctx context.Context) bool { // small content would have come from a neighbour
			return m.atNode(ctx, c) || c.Size > api.SmallContent && m.inSwarmOfSite(ctx, c)
		}
	}
	return m.withTicket(ctx, purpose, d, fetch)
}

// withTicket runs fetch if its download fits into the allowance, and ends it when that runs out.
func (m *Mirror) withTicket(ctx context.Context, purpose meter.Purpose, d link.Download, fetch func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ticket, err := m.cfg.Link.Begin(ctx, d, func(held *link.OverAllowanceError) { stop(held) })
	if err == nil {
		defer ticket.End()
		err = fetch(ctx)
	}
	if held, ok := errors.AsType[*link.OverAllowanceError](errors.Join(err, context.Cause(ctx))); ok && err != nil {
		return m.postpone(purpose, held)
	}
	return err
}

// Needed is a file that a command is about to fetch.
type Needed struct {
	api.Content
	// Context returns the context in which the file is going to be fetched, with its base. It is nil for a file without one.
	Context func(context.Context) context.Context
}

// Package returns the Needed for a package. request adds its installed version.
func Package(p api.PatchPackage, request func(api.PatchPackage) local.Request) Needed {
	return Needed{p.Content, func(ctx context.Context) context.Context { return withInstalled(ctx, request(p)) }}
}

// withInstalled returns a context in which a package may be rebuilt from its installed version.
func withInstalled(ctx context.Context, r local.Request) context.Context {
	if r.Installed == nil {
		return ctx
	}
	return context.WithValue(ctx, hintKey{}, hint{base: &base{file: r.InstalledFile, installed: r.Installed}})
}

// Afford returns contentstore.ErrHeld, and makes commands wait, if files cannot all fit into the allowance: a
// part of them would use it up for nothing. It asks neighbours and nodes only if the whole files do not fit.
func (m *Mirror) Afford(ctx context.Context, purpose meter.Purpose, files []Needed) error {
	var sizes []int64
	for _, f := range files {
		sizes = append(sizes, f.Size)
	}
	if m.cfg.Link.Afford(m.sumOf(purpose, files, sizes)) == nil {
		return nil
	}
	var asking errgroup.Group
	asking.SetLimit(maxAsking)
	for i, f := range files {
		asking.Go(func() error {
			sizes[i] = m.crossing(m.ForCommand(m.cfg.Meter.WithPurpose(ctx, purpose), purpose, nil), f)
			return context.Cause(ctx)
		})
	}
	if err := asking.Wait(); err != nil {
		return err
	}
	d := m.sumOf(purpose, files, sizes)
	held := m.cfg.Link.Afford(d)
	if held == nil {
		return nil
	}
	if err := m.postpone(purpose, held); d.Priority != link.Urgent {
		return err
	}
	return nil
}

// maxAsking is the number of files that Afford asks about at a time.
const maxAsking = 4

// crossing returns the size of what the link carries for a file: nothing, the delta that a node offers, or all of it.
func (m *Mirror) crossing(ctx context.Context, f Needed) int64 {
	if m.atHand(ctx, f) {
		return 0
	}
	if f.Context == nil || f.Size < deltaproto.LeastSize {
		return f.Size
	}
	ctx = f.Context(ctx)
	h, _ := ctx.Value(hintKey{}).(hint)
	b := m.bestBase(ctx, f.Content, h.base)
	if b == nil || m.mayRebuild(f.Content, b) != nil {
		return f.Size
	}
	form := m.formFor(f.Content)
	a, err := m.offer(ctx, f.Content, b, form)
	if err != nil && h.base != nil && h.base != b && m.mayRebuild(f.Content, h.base) == nil {
		a, err = m.offer(ctx, f.Content, h.base, form)
	}
	if err == nil {
		size := a.Delta.Size
		for _, p := range a.Probes { // they come again with the delta
			size += int64(len(p.Sample))
		}
		return size
	}
	for range m.usableNodes() {
		return f.Size
	}
	return f.Size - deltaproto.ExpectedSaving(f.Size) // no node responds, and a command that waits for the whole size asks again only after a day
}

// sumOf returns the download of files, for which the link carries sizes.
func (m *Mirror) sumOf(purpose meter.Purpose, files []Needed, sizes []int64) link.Download {
	var size int64
	for _, s := range sizes {
		size += s + meter.PerFile(s, 1) // whether neighbours fetch it at the same time is not known
	}
	return link.Download{
		Name: fmt.Sprint(purpose, size), Priority: m.priority(purpose), Missing: func() int64 { return size },
		InSite: func(ctx context.Context) bool {
			return !slices.ContainsFunc(files, func(f Needed) bool { return !m.atHand(ctx, f) })
		},
	}
}

// atHand reports whether the site has a file.
func (m *Mirror) atHand(ctx context.Context, f Needed) bool {
	return m.Has(f.Content) || m.stickHas(ctx, f.Content) || m.survey(ctx, f.Content, nil).holder != "" || m.atNode(ctx, f.Content)
}

// stickHas reports whether a stick has a file for which the mirror has room. Any other comes from its origin.
func (m *Mirror) stickHas(ctx context.Context, c api.Content) bool {
	return c.Size <= min(m.room(), m.cfg.Free()) && m.OnStick(ctx, c)
}

// atNode reports whether a node inside the site has a file.
func (m *Mirror) atNode(ctx context.Context, c api.Content) bool {
	return m.cfg.Swarm.AtNodeInside(ctx, contentstore.PathContents+"/"+c.SHA256+"/complete")
}
