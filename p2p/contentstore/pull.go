package contentstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	"redflag/api"
	"redflag/p2p"
)

// PathContents is the route at which a member requests content from another one with
// POST. Below it, at the SHA-256, small content is downloaded with GET.
const PathContents = "/v1/contents"

// PathImages is the route at which a node describes an object of a registry.
const PathImages = "/v1/images"

// ErrStalled means that a member does not answer or makes no progress with content.
var ErrStalled = errors.New("no progress with the content")

// Await repeats a request for content until that is ready. It returns ErrStalled if the
// other member makes no progress for patience. The request is an api.Content, or embeds one.
func Await(ctx context.Context, member *api.Client, request any, patience time.Duration, progress func(done int64)) (api.ContentState, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(patience, func() { cancel(ErrStalled) })
	defer watch.Stop()
	for last := int64(-1); ; {
		var state api.ContentState
		if err := member.Do(ctx, http.MethodPost, PathContents, request, &state); err != nil {
			if cause := context.Cause(ctx); cause != nil {
				return state, cause
			}
			return state, err
		}
		if state.Ready {
			return state, nil
		}
		if state.Progress != last {
			last = state.Progress
			watch.Reset(patience)
			progress(state.Done)
		}
	}
}

// Request is the body of a request for content.
type Request struct {
	api.Content
	// InRegion forbids a node to ask other regions for the content, because its SHA-256 is a secret.
	InRegion bool `json:"in_region,omitempty"`
	// StateOnly says that the caller needs only the api.ContentState, so that a node inside a site need not fetch the content.
	StateOnly bool `json:"state_only,omitempty"`
}

// Source is another member that has content or can get it.
type Source struct {
	Client *api.Client
	// Announce returns the peers that have large content.
	Announce p2p.Announcer
	// Fallback serves large content while the swarm is too slow; nil for none.
	Fallback *p2p.Fallback
	// Patience is how long the member may make no progress.
	Patience time.Duration
	// Awaits reports whether a piece of large content is on its way, which counts as progress. It is
	// optional.
	Awaits func(infoHash string) bool
	// Turn waits until large content may be downloaded. It is optional.
	Turn func(ctx context.Context) (done func(), err error)
	// InRegion is Request.InRegion.
	InRegion bool
}

// Pull gets content from another member. Small content comes from the member itself, large
// content from the swarm. The result counts the bytes by sender.
func (s *Store) Pull(ctx context.Context, from Source, c api.Content, p *Progress) (api.Transfer, error) {
	state, done, err := from.ready(ctx, c, p)
	if err != nil {
		return api.Transfer{}, err
	}
	defer done()
	if state.InfoHash == "" {
		return api.Transfer{FromNodes: c.Size}, s.download(ctx, from.Client, c, state.Modified)
	}
	item := ItemOf(c)
	item.InfoHash, item.PieceLength = state.InfoHash, state.PieceLength
	if err := s.AddShared(item); err != nil {
		return api.Transfer{}, err
	}
	s.SetModified(c.SHA256, state.Modified)
	if p.all.early() {
		p.Settle(nil)
	}
	got, err := s.join(ctx, from, item, p)
	if err != nil && ctx.Err() != nil { // a download that has to wait keeps its pieces
		return got, err
	}
	if err != nil {
		return got, errors.Join(fmt.Errorf("get content from the swarm: %w", err), s.Remove(c.SHA256))
	}
	return got, nil
}

// ready waits until the member has content, and then for its turn. Unless it fails, the caller must call done.
func (from Source) ready(ctx context.Context, c api.Content, p *Progress) (state api.ContentState, done func(), err error) {
	await := func() (api.ContentState, error) {
		return Await(ctx, from.Client, Request{Content: c, InRegion: from.InRegion}, from.Patience, func(bytes int64) {
			p.all.moved.Add(1)
			p.done.Store(bytes / 2) // the other member's own download counts as the first half
		})
	}
	if state, err = await(); err != nil || state.InfoHash == "" || from.Turn == nil {
		return state, func() {}, err
	}
	asked := time.Now()
	if done, err = from.Turn(ctx); err != nil || time.Since(asked) < from.Patience {
		return state, done, err
	}
	if state, err = await(); err != nil { // the member may have failed or evicted the content meanwhile
		done()
	}
	return state, done, err
}

// download gets small content from another member.
func (s *Store) download(ctx context.Context, member *api.Client, c api.Content, modified time.Time) error {
	path := PathContents + "/" + c.SHA256
	if c.Restricted() {
		path += "?origin=" + url.QueryEscape(c.Origins[0])
	}
	b, err := member.Raw(ctx, path, api.SmallContent)
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != c.SHA256 {
		return fmt.Errorf("%w: %s", ErrCorrupt, c.SHA256)
	}
	if err := os.WriteFile(s.Partial(c.SHA256), b, 0o600); err != nil {
		return fmt.Errorf("write content: %w", err)
	}
	s.SetModified(c.SHA256, modified)
	return s.AddFile(s.Partial(c.SHA256), ItemOf(c))
}

// join gets large content from the swarm, and reads it once: the other member may have
// named the torrent of something else.
func (s *Store) join(ctx context.Context, from Source, item Item, p *Progress) (api.Transfer, error) {
	spec := p2p.FetchSpec{
		InfoHash: item.InfoHash, Length: item.Size, PieceLength: item.PieceLength, Announce: from.Announce, Fallback: from.Fallback,
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done, watch := int64(0), time.AfterFunc(from.Patience, func() { cancel(ErrStalled) })
	defer watch.Stop()
	before := p.done.Load()
	got, err := s.cfg.Swarm.Fetch(ctx, spec, func(t api.Transfer) {
		if t.Done > done {
			p.all.moved.Add(t.Done - done)
			p.done.Store(before + int64(float64(item.Size-before)*float64(t.Done)/float64(item.Size)))
			done = t.Done
			watch.Reset(from.Patience)
		} else if from.Awaits != nil && from.Awaits(item.InfoHash) {
			watch.Reset(from.Patience)
		}
	})
	if err != nil {
		return got, err
	}
	return got, s.check(item.SHA256)
}

// check reads content once. Read removes it if it is wrong.
func (s *Store) check(sha256 string) error {
	r, err := s.Read(sha256)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err = io.Copy(io.Discard, r); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if item := s.items[sha256]; item != nil {
		item.verified = time.Now()
	}
	return nil
}
