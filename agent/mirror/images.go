package mirror

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

// imageWait is how long nodes may take to describe an object: container engines wait ten
// seconds at least.
const imageWait = silence + 200*time.Millisecond

// Image describes an object of a container registry, as a node of the region sees it. It
// returns an error with CodeNotFound if the registry does not give the object to everybody.
func (m *Mirror) Image(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
	ctx, cancel := context.WithTimeout(m.cfg.Meter.WithPurpose(ctx, meter.Images), imageWait)
	defer cancel()
	err = m.errNoNode()
	for _, addr := range m.usableNodes() {
		client := api.MemberClient(m.http, "https://"+addr)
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
		state, err := m.fetches.Obtain(ctx, c, time.Minute)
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
