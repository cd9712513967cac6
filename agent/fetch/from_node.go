package fetch

import (
	"context"
	"time"

	"redflag/api"
	"redflag/p2p/contentstore"
)

const (
	// leadTrips is how many round trips a large download needs before its first piece arrives. The next download starts that
	// much earlier, but maxLead at most.
	leadTrips = 8
	maxLead   = 15 * time.Second
)

// recordLinkBytes records for the site's statistics how many bytes of a small file have crossed the site's link. Parts of images
// are skipped, because each machine may have to fetch them itself. Large files are skipped, because the swarm records them.
func (f *Fetcher) recordLinkBytes(ctx context.Context, file File, crossed int64) {
	c := file.Content
	if c.Size <= api.SmallContent && !file.secret && !c.Restricted() {
		f.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, crossed)
	}
}

// nodeSource describes the node at addr as a source for the cache, with the queues and time limits of this download.
func (f *Fetcher) nodeSource(ctx context.Context, addr string, d *download, file File) contentstore.Source {
	c := file.Content
	offered := file.offeredBy == addr && c.Size <= api.SmallContent
	length := longRequest
	if offered {
		length = deltaRequest
	} else if c.Size > api.SmallContent {
		length = shortRequest
	}
	return contentstore.Source{
		Client: f.reach.nodeClientFor(d, addr), InRegion: file.secret, Offered: offered,
		Patience: f.cfg.Swarm.Patience,
		Awaits: func(infoHash string) bool { // waiting for a neighbour's piece must not hide an outage from a command
			return f.cfg.Swarm.Awaits(infoHash) && (!f.jobs.mayWaitForLink(d) || !f.jobs.pollsFail())
		},
		Stalled:        f.reach.stallHandler(d, contentstore.Request{Content: c, InRegion: file.secret}),
		RequestLimiter: f.reach.requestLimiter(file.purpose(), length),
		SwarmLimiter: func(ctx context.Context) (func(), error) {
			return f.downloads.inSwarm.wait(ctx, c.Size, f.jobs.priorityFunc(file.purpose()), func() bool { return !file.secret && f.neighbours.haveWhole(ctx, c) })
		},
		Lead: min(leadTrips*f.cfg.Swarm.RoundTrip(), maxLead),
	}
}

// pullFromNodes downloads a file from the first node of the region that delivers it, or with that node's help from the swarm.
func (f *Fetcher) pullFromNodes(ctx context.Context, d *download, file File, p *contentstore.Progress) (from Source, err error) {
	c := file.Content
	source := f.nodeSource
	if f.bypassesSwarm(ctx, file) {
		source = f.directSource
		f.elections.roles.Store(c.SHA256, roleRebuilds) // a new neighbour would find no pieces here, so it must wait for the file
		defer f.elections.roles.Delete(c.SHA256)
	}
	err = f.reach.errNoNode()
	for id, addr := range f.reach.usableNodes() {
		var got api.Transfer
		got, err = f.cache.store.Pull(ctx, source(ctx, addr, d, file), c, p)
		if earlier, ok := f.downloads.unfinished.LoadAndDelete(c.SHA256); ok {
			got.Add(earlier.(api.Transfer)) //nolint:forcetypeassert // the map has no other type
		}
		if err != nil && got.Done > 0 && c.Size > api.SmallContent {
			f.downloads.unfinished.Store(c.SHA256, got)
		}
		if item, _ := f.cache.store.Get(c.SHA256); err == nil && isLargeWithoutSwarm(item) {
			f.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, c.Size)
		}
		if err == nil {
			f.usage.record(file.purpose(), api.MirrorUsage{Contents: 1, FromPeers: got.FromPeers, FromNodes: got.FromNodes + got.FromFallback})
			return Source{Node, id}, nil
		}
		// Another node may keep an image that its registry has deleted.
		code := api.CodeOf(err)
		missing := code == api.CodeNotFound && !c.Restricted()
		if ctx.Err() != nil || missing || code == api.CodeDenied || code == api.CodeTooLarge {
			break // another node cannot help
		}
	}
	return tryNext, err
}
