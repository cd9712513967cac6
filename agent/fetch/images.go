package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// imageWait is how long nodes may take to describe an object: container engines wait ten
// seconds at least.
const imageWait = 8200 * time.Millisecond

// Image describes an object of a container registry, as a node of the region sees it. It
// returns an error with CodeNotFound if the registry does not give the object to everybody.
func (f *Fetcher) Image(ctx context.Context, o api.ImageObject, file File) (d api.ImageDescriptor, err error) {
	caller := commandDownload(meter.Images, file)
	if !f.jobs.waitsForLink(meter.Images) {
		ctx, cancel := context.WithTimeoutCause(ctx, imageWait, contentstore.ErrStalled)
		defer cancel()
		return f.describeImage(ctx, caller, o)
	}
	err = f.reach.retryOverLink(ctx, caller, func(ctx context.Context) (err error) {
		d, err = f.awaitImage(ctx, caller, o)
		return err
	})
	if errors.Is(err, errNodesDown) {
		if d, ok := f.describeInOtherRegion(ctx, caller, o); ok {
			return d, nil
		}
	}
	return d, err
}

// awaitImage asks the nodes to describe an object of a registry. It asks again for as long as a node answers that another
// machine is about to upload the object.
func (f *Fetcher) awaitImage(ctx context.Context, caller *download, o api.ImageObject) (api.ImageDescriptor, error) {
	for {
		d, err := f.describeImage(ctx, caller, o)
		e, _ := errors.AsType[*api.Error](err)
		if e == nil || e.Code != api.CodeIndeterminate || e.RetryAfter <= 0 {
			return d, err
		}
		if !backoff.Sleep(ctx, min(max(time.Duration(e.RetryAfter), time.Second), time.Minute)) {
			return d, context.Cause(ctx)
		}
	}
}

// describeImage asks the region's nodes, one after the other, for the hash and size of an object of a registry.
func (f *Fetcher) describeImage(ctx context.Context, caller *download, o api.ImageObject) (d api.ImageDescriptor, err error) {
	ctx, watch := contentstore.WatchStall(f.cfg.Meter.WithPurpose(ctx, meter.Images), f.cfg.Swarm.Patience)
	defer watch.Stop()
	err = f.reach.errNoNode()
	for _, addr := range f.reach.usableNodes() {
		client := f.reach.nodeClientFor(caller, addr)
		err = client.Do(ctx, http.MethodPost, contentstore.PathImages, o, &d)
		if code := api.CodeOf(err); err == nil || ctx.Err() != nil || code == api.CodeDenied || code == api.CodeInvalid {
			break // another node cannot help
		}
	}
	return d, err
}

// describePublicImage asks the region's nodes for the hash and size of an object of a registry. It sends no registry token, so it
// only finds objects that everybody may read.
func (f *Fetcher) describePublicImage(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	return f.describeImage(ctx, &download{}, o)
}

// Open downloads a part of an image unless the cache has it, and opens it for reading in any order. Each byte is verified.
func (f *Fetcher) Open(ctx context.Context, file File) (io.ReadSeekCloser, error) {
	c := file.Content
	d := commandDownload(meter.Images, file) // an engine does not say whether it pulls for a command
	for {
		state, err := f.startOrJoin(ctx, d, file)
		if errors.Is(err, contentstore.ErrNoRoom) && c.Size > f.cache.quota() {
			f.cfg.Link.NoteOversize(c.Size)
		}
		if err != nil {
			f.usage.record(meter.Images, api.MirrorUsage{Refused: 1})
			return nil, err
		}
		if state.Ready {
			return f.cache.store.Open(c.SHA256)
		}
	}
}
