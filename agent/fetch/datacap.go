package fetch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/link"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// withinDataCap calls fetch if a download fits into the site's monthly data cap, and interrupts fetch if the cap is used up
// meanwhile. When the cap stops the download, the job given as owner is postponed. If owner is nil, all jobs that need files for
// purpose are postponed.
func (f *Fetcher) withinDataCap(ctx context.Context, owner *Job, purpose meter.Purpose, cost link.Download, fetch func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	reservation, err := f.cfg.Link.Begin(ctx, cost, func(held *link.OverDataCapError) { stop(held) })
	if err == nil {
		defer reservation.End()
		err = fetch(ctx)
	}
	if held, ok := errors.AsType[*link.OverDataCapError](errors.Join(err, context.Cause(ctx))); ok && err != nil {
		return f.jobs.postpone(owner, purpose, held)
	}
	return err
}

// costFromNode describes the download of a file from a node, so that the download can be checked against the site's data cap.
func (f *Fetcher) costFromNode(file File) link.Download {
	c := file.Content
	cost := link.Download{Name: c.SHA256, Priority: f.jobs.priority(file.purpose()), Missing: func() int64 { return max(0, c.Size-max(f.cache.bytesInSwarm(c), f.cache.bytesInPart(c))) }}
	if !file.secret {
		cost.Imported = func(ctx context.Context) bool { return f.sticks.hasAndFits(ctx, c) }
		cost.InSite = func(ctx context.Context) bool { // a neighbour with a small file would already have sent it
			return f.nodeInSiteHas(ctx, c) || (c.Size > api.SmallContent && f.neighbours.haveInSwarm(ctx, c))
		}
	}
	return cost
}

// Needed is a file that a command is about to fetch.
type Needed struct {
	api.Content
	// Describe returns the file with its base for a delta. That takes time, so it is called only if needed. It may be nil.
	Describe func(context.Context) File
}

// Package describes a package of a patch set as a needed file. request adds the installed version of the package.
func Package(p api.PatchPackage, request func(api.PatchPackage) local.Request) Needed {
	return Needed{p.Content, func(context.Context) File { return requestedFile(request(p)) }}
}

// Afford checks that all files together fit into the site's data cap, because downloading only some of them would waste the cap.
// If the files do not fit, Afford postpones the commands that need them and returns contentstore.ErrHeld. Before that, it asks
// neighbours and nodes for cheaper sources, such as deltas.
func (f *Fetcher) Afford(ctx context.Context, purpose meter.Purpose, files []Needed) error {
	var sizes []int64
	for _, file := range files {
		sizes = append(sizes, file.Size)
	}
	if f.cfg.Link.Afford(f.totalCost(purpose, files, sizes)) == nil {
		return nil
	}
	var asking errgroup.Group
	asking.SetLimit(maxAsking)
	for i, file := range files {
		asking.Go(func() error {
			sizes[i] = f.estimateLinkBytes(f.cfg.Meter.WithPurpose(ctx, purpose), purpose, file)
			return context.Cause(ctx)
		})
	}
	if err := asking.Wait(); err != nil {
		return err
	}
	d := f.totalCost(purpose, files, sizes)
	held := f.cfg.Link.Afford(d)
	if held == nil {
		return nil
	}
	err := f.jobs.postpone(nil, purpose, held)
	if d.Priority == link.Urgent {
		return nil
	}
	return err
}

// maxAsking is the number of files that Afford asks about at a time.
const maxAsking = 4

// estimateLinkBytes returns how many bytes must cross the site's link for a file: none if the site has it, the size of a delta
// if a node offers one, or else the whole size.
func (f *Fetcher) estimateLinkBytes(ctx context.Context, purpose meter.Purpose, file Needed) int64 {
	if f.siteHas(ctx, file.Content) {
		return 0
	}
	if file.Describe == nil || file.Size < deltaproto.LeastSize {
		return file.Size
	}
	described := file.Describe(ctx)
	own := described.base
	d := commandDownload(purpose, File{Token: described.Token})
	b := f.sticks.bestBase(ctx, file.Content, own)
	if b == nil || f.deltas.checkMayRebuild(file.Content, b) != nil {
		return file.Size
	}
	form := f.rebuilds.formFor(file.Content)
	a, err := f.deltas.request(ctx, d, file.Content, b, form)
	if err != nil && own != nil && own != b && f.deltas.checkMayRebuild(file.Content, own) == nil {
		a, err = f.deltas.request(ctx, d, file.Content, own, form)
	}
	if err == nil {
		size := a.Delta.Size
		for _, p := range a.Probes { // the probes are sent again with the delta
			size += int64(len(p.Sample))
		}
		return size
	}
	for range f.reach.usableNodes() { // a node answers, and has no delta
		return file.Size
	}
	// No node answers. Assume that a delta exists: otherwise the command would wait until the whole file fits into the data cap,
	// and would only ask again after a day.
	return file.Size - deltaproto.ExpectedSaving(file.Size)
}

// totalCost describes several files as one download, so that they can be checked against the data cap together. sizes has, for
// each file, the bytes that must cross the site's link.
func (f *Fetcher) totalCost(purpose meter.Purpose, files []Needed, sizes []int64) link.Download {
	var size int64
	for _, s := range sizes {
		size += s + meter.PerFile(s, 1) // assume that no neighbour fetches the file at the same time
	}
	return link.Download{
		Name: fmt.Sprint(purpose, size), Priority: f.jobs.priority(purpose), Missing: func() int64 { return size },
		InSite: func(ctx context.Context) bool {
			return !slices.ContainsFunc(files, func(file Needed) bool { return !f.siteHas(ctx, file.Content) })
		},
	}
}

// nodeInSiteHas reports whether the agent's node is inside the site and has a file.
func (f *Fetcher) nodeInSiteHas(ctx context.Context, c api.Content) bool {
	return f.cfg.Swarm.AtNodeInside(ctx, contentstore.PathContents+"/"+c.SHA256+"/complete")
}

// siteHas reports whether a file is within the site: in this machine's cache, on an imported USB stick, at a neighbour, or at a
// node inside the site.
func (f *Fetcher) siteHas(ctx context.Context, c api.Content) bool {
	return f.cache.has(c) || f.sticks.hasAndFits(ctx, c) || f.neighbours.survey(ctx, c, nil).holder != "" || f.nodeInSiteHas(ctx, c)
}
