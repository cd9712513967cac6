package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

// imageWait is how long nodes may take to describe an object: container engines wait ten
// seconds at least.
const imageWait = 8200 * time.Millisecond

// Image describes an object of a container registry, as a node of the region sees it. It
// returns an error with CodeNotFound if the registry does not give the object to everybody.
func (m *Mirror) Image(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
	if !m.Patient(ctx) {
		ctx, cancel := context.WithTimeoutCause(ctx, imageWait, contentstore.ErrStalled)
		defer cancel()
		return m.describeImage(ctx, o)
	}
	err = m.overLink(ctx, func(ctx context.Context) (err error) {
		d, err = m.awaitImage(ctx, o)
		return err
	})
	if errors.Is(err, errNodesDown) {
		if d, ok := m.describeInOtherRegion(ctx, o); ok {
			return d, nil
		}
	}
	return d, err
}

// awaitImage is describeImage for as long as the node expects the object from another machine.
func (m *Mirror) awaitImage(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	for {
		d, err := m.describeImage(ctx, o)
		e, _ := errors.AsType[*api.Error](err)
		if e == nil || e.Code != api.CodeIndeterminate || e.RetryAfter <= 0 {
			return d, err
		}
		if !backoff.Sleep(ctx, min(max(time.Duration(e.RetryAfter), time.Second), time.Minute)) {
			return d, context.Cause(ctx)
		}
	}
}

// describeImage asks the nodes once.
func (m *Mirror) describeImage(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
	ctx, watch := contentstore.WatchStall(m.cfg.Meter.WithPurpose(ctx, meter.Images), m.cfg.Swarm.Patience)
	defer watch.Stop()
	err = m.errNoNode()
	for _, addr := range m.usableNodes() {
		client := m.node(addr)
		err = client.Do(ctx, http.MethodPost, contentstore.PathImages, o, &d)
		if code := api.CodeOf(err); err == nil || ctx.Err() != nil || code == api.CodeDenied || code == api.CodeInvalid {
			break // another node cannot help
		}
	}
	return d, err
}

// Open gets content, unless it is here, and opens it for reading in any order. Each byte is
// verified.
func (m *Mirror) Open(ctx context.Context, c api.Content) (io.ReadSeekCloser, error) {
	for {
		state, err := m.obtain(ctx, c)
		if errors.Is(err, contentstore.ErrNoRoom) && c.Size > m.Quota() {
			m.cfg.Link.NoteOversize(c.Size)
		}
		if err != nil {
			m.count(api.MirrorUsage{Refused: 1})
			return nil, err
		}
		if state.Ready {
			return m.store.Open(c.SHA256)
		}
	}
}

// Has reports whether content is here.
func (m *Mirror) Has(c api.Content) bool {
	_, ok := m.fetches.State(c)
	return ok
}
