package fetch

import (
	"context"
	"errors"
	"io"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/p2p/contentstore"
)

// cachedFile is a package, a layer or a delta on its way into the cache. It implements wantedFile.
type cachedFile struct {
	*Fetcher
	file     File
	download *download
	progress *contentstore.Progress

	inSite  siteState
	nodeErr error // why the nodes of the region have not delivered the file
}

// siteState is what a download has learnt from the site's other machines, for the sources that it tries afterwards.
type siteState struct {
	survey    survey
	base      *base // the best base for a delta; nil without one
	rebuilds  bool  // this machine gets the delta
	askLeader bool  // a neighbour may still get the file first
	whyWhole  error // why no delta is used; nil if none was expected
}

// getIntoCache makes room for a file in the cache, and downloads it from its cheapest source.
func (f *Fetcher) getIntoCache(ctx context.Context, d *download, file File, p *contentstore.Progress) (Source, error) {
	release, err := f.cache.reserve(file.Content, file.base)
	if err != nil {
		return tryNext, err
	}
	defer release()
	defer f.downloads.register(d, file.Content, p)()
	ctx = f.cfg.Meter.WithPurpose(ctx, file.purpose()) // a trace that counts the bytes of connections
	c := &cachedFile{Fetcher: f, file: file, download: d, progress: p}
	if file.list != nil {
		return f.get(ctx, file.SHA256, unpackedList{c})
	}
	from, err := f.get(ctx, file.SHA256, c)
	if err != nil || file.isDelta {
		return from, err
	}
	throughMesh := c.nodeErr == nil && from.Kind != LocalStore
	if throughMesh && mayUploadToNodes(d, file, from) {
		f.cache.store.SetCommon(file.SHA256)
	}
	f.cfg.Meter.Got(file.Size)
	return from, nil
}

// mayUploadToNodes reports whether a downloaded file is public, so that it may be uploaded to a node that has lost it. A part of an
// image is not public if it has needed a login, or has come from a USB stick, which can carry private images.
func mayUploadToNodes(d *download, file File, from Source) bool {
	if file.secret {
		return false
	}
	if !file.Restricted() {
		return true
	}
	origin := d.origin.Load()
	public := d.token == "" && origin != nil && !origin.Private
	return public && from.Kind != Stick
}

// addToCache verifies what it reads, and adds it to the cache as the wanted file.
func (c *cachedFile) addToCache(ctx context.Context) func(io.Reader) error {
	return c.cache.verifyAndAdd(ctx, c.file.Content, c.progress)
}

// countCopy counts the file as received from within the site.
func (c *cachedFile) countCopy(size int64) {
	c.usage.record(c.file.purpose(), api.MirrorUsage{Contents: 1, FromPeers: size})
}

// stickHelps reports whether a USB stick has brought the file. While less than half of the file has been downloaded, a stick also
// helps if it has brought a better base for a delta.
func (c *cachedFile) stickHelps(ctx context.Context) bool {
	if c.file.isDelta { // the download of the delta's result checks the sticks itself
		return false
	}
	if c.sticks.has(ctx, c.file.Content) {
		return true
	}
	return c.progress.Done() < c.file.Size/2 && c.sticks.bestBase(ctx, c.file.Content, c.file.base) != c.file.base
}

// fromCache checks whether the file has reached the cache in another way since the download began. As the first source to be
// tried, it also resets what an earlier pass through the sources has found.
func (c *cachedFile) fromCache(context.Context) (Source, error) {
	c.inSite = siteState{}
	c.nodeErr = nil
	if c.cache.has(c.file.Content) {
		return Source{Kind: LocalStore}, nil
	}
	return tryNext, nil
}

// fromStick copies the file from a USB stick that a machine of the site has imported.
func (c *cachedFile) fromStick(ctx context.Context) (Source, error) {
	if c.file.secret || !c.sticks.copyFile(ctx, c.file.Content, c.addToCache(ctx)) {
		return tryNext, nil
	}
	c.countCopy(c.file.Size)
	return Source{Kind: Stick}, nil
}

// fromDelta rebuilds the file from a delta, if the site's machines have chosen this machine to do so. If the delta fails, the
// next source is tried, unless the data cap or a lost link is the cause.
func (c *cachedFile) fromDelta(ctx context.Context) (Source, error) {
	site := &c.inSite
	if !site.rebuilds {
		return tryNext, nil
	}
	content := c.file.Content
	if c.beginLinkTrial(ctx) {
		if from := c.fromLinkTrial(ctx); from != tryNext {
			return from, nil
		}
		if ctx.Err() != nil {
			return tryNext, context.Cause(ctx)
		}
		c.elections.roles.Store(content.SHA256, roleRebuilds) // the download has cleared the role
	}
	err := c.deltas.get(ctx, c.download, content, site.base, c.progress)
	own := c.file.base // to try next if the best base is from a stick
	hasOther := own != nil && own != site.base
	if err != nil && !errors.Is(err, contentstore.ErrHeld) && hasOther && c.deltas.checkMayRebuild(content, own) == nil {
		err = c.deltas.get(ctx, c.download, content, own, c.progress)
	}
	c.elections.roles.Delete(content.SHA256)
	site.whyWhole = err
	switch {
	case err == nil:
		c.discardPart()
		return Source{Kind: Delta}, nil
	case errors.Is(err, contentstore.ErrHeld):
		return tryNext, err
	case isInterruption(err) && c.reach.allNodesSilent():
		return tryNext, gaveUpEarlyError{err}
	}
	return tryNext, nil
}

// fromNodeOrSwarm downloads the whole file from a node of the region, or with its help from the swarm, if the file fits into the
// site's data cap. After a failure, the next source is tried only if a command needs the file, or if the nodes lack room for it.
func (c *cachedFile) fromNodeOrSwarm(ctx context.Context) (from Source, err error) {
	file := c.file
	err = c.withinDataCap(ctx, nil, file.purpose(), c.costFromNode(file), func(ctx context.Context) error {
		c.downloads.fromNodes.Store(file.SHA256, file.purpose())
		defer c.downloads.fromNodes.Delete(file.SHA256)
		return c.reach.retryOverLink(ctx, c.download, func(ctx context.Context) (err error) {
			from, err = c.pullFromNodes(ctx, c.download, file, c.progress)
			return err
		})
	})
	if err == nil {
		c.recordLinkBytes(ctx, file, file.Size)
	}
	c.elections.roles.CompareAndDelete(file.SHA256, roleAsks)
	switch {
	case isFinal(ctx, err):
		return from, err
	case c.download.turnsToOrigin(err):
	case !c.jobs.mayWaitForLink(c.download):
		return tryNext, gaveUpEarlyError{err}
	}
	c.nodeErr = err
	return tryNext, nil
}

// nodesLackRoom reports whether a node has refused a file because of its cache, its disk, its limit on the size of files, or
// its limits on downloads and requests.
func nodesLackRoom(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeTooLarge || code == api.CodeRateLimited || api.ReasonOf(err) == api.ReasonNoRoom
}

// fromOriginOrOtherRegion gets a command's file from its origin server, or else from a node of another region. If both fail, it
// returns the earlier error from this region's nodes, because that error tells operators what they can change.
func (c *cachedFile) fromOriginOrOtherRegion(ctx context.Context) (Source, error) {
	if c.file.isDelta { // a delta exists only on the node that has made it
		return tryNext, c.nodeErr
	}
	log := telemetry.For(ctx, c.log).With("name", contentstore.ItemOf(c.file.Content).Name)
	if origin := c.download.origin.Load(); origin != nil {
		log.Info("fetching from the upstream repository", telemetry.KeyError, c.nodeErr)
		from, err := c.fromOrigin(ctx, c.download, c.file, origin, c.progress)
		if isFinal(ctx, err) {
			return from, err
		}
		log.Warn("content not received from upstream", telemetry.KeyError, secreturl.Error(err))
	}
	if local.NodesLack(c.nodeErr) {
		return tryNext, c.nodeErr
	}
	from, err := c.fromOtherRegion(ctx, c.download, c.file, c.progress)
	if isFinal(ctx, err) {
		return from, err
	}
	log.Info("content not received from another region", telemetry.KeyError, err)
	return tryNext, c.nodeErr
}

// isFinal reports whether a download should try no further source. That is so after success, cancellation, a disk failure, or
// contentstore.ErrHeld, which means that the download must wait.
func isFinal(ctx context.Context, err error) bool {
	return err == nil || ctx.Err() != nil || errors.Is(err, contentstore.ErrHeld) || durable.DiskFailed(err)
}
