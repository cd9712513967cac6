package contentstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/outbound"
	"redflag/p2p"
)

// PathContents is the route at which a member requests content from another one with
// POST. Below it, at the SHA-256, content is downloaded with GET.
const PathContents = "/v1/contents"

// PathImages is the route at which a node describes an object of a registry.
const PathImages = "/v1/images"

// ErrStalled means that the node or agent that should deliver content does not answer, or makes no progress.
var ErrStalled = errors.New("no progress with the content")

// Await asks another node or agent for content repeatedly, until it answers that the content is ready. Await returns
// ErrStalled if the answers show no progress for the duration of patience. The request is an api.Content, or embeds
// one.
func Await(ctx context.Context, member *api.Client, request any, patience time.Duration, progress func(done int64)) (api.ContentState, error) {
	state, done, err := Source{Client: member, Patience: func() time.Duration { return patience }}.await(ctx, request, progress)
	if err == nil {
		done()
	}
	return state, err
}

// await polls the source until the content is ready there. Each request takes a slot of the concurrency limit
// RequestLimiter. On success the caller keeps the last slot, and must call done to release it.
func (from Source) await(ctx context.Context, request any, progress func(done int64)) (state api.ContentState, done func(), err error) {
	last := int64(-1)
	moved := time.Now()
	for {
		done, err = from.RequestLimiter.take(ctx)
		if err != nil {
			return state, nil, err
		}
		state, err = from.requestOnce(ctx, request)
		if err == nil && state.Ready {
			return state, done, nil
		}
		done()
		switch {
		case err != nil:
			return state, nil, err
		case state.Progress != last:
			last = state.Progress
			moved = time.Now()
			progress(state.Done)
		case time.Since(moved) >= from.Patience():
			return state, nil, ErrStalled
		}
	}
}

// requestOnce sends one request for content.
func (from Source) requestOnce(ctx context.Context, request any) (state api.ContentState, err error) {
	ctx, watch := WatchStall(ctx, from.Patience)
	defer watch.Stop()
	err = from.Client.Do(ctx, http.MethodPost, PathContents, request, &state)
	if err != nil {
		return state, cmp.Or(context.Cause(ctx), err)
	}
	return state, nil
}

// Limiter is a concurrency limit: it blocks until the caller may use the network link. On success the caller must call
// done at least once, to release its slot. A nil Turn never blocks.
type Limiter func(context.Context) (done func(), err error)

func (t Limiter) take(ctx context.Context) (done func(), err error) {
	if t == nil {
		return func() {}, nil
	}
	return t(ctx)
}

// Request is the body of a request for content.
type Request struct {
	api.Content
	// InRegion forbids a node to ask other regions for the content, because its SHA-256 is a secret.
	InRegion bool `json:"in_region,omitempty"`
	// StateOnly is true if the caller needs only the api.ContentState, so that a node inside a site need not fetch
	// the content.
	StateOnly bool `json:"state_only,omitempty"`
}

// Source is another node or agent that has content, or can get it.
type Source struct {
	Client *api.Client
	// Announce returns the peers that have large content.
	Announce p2p.Announcer
	// Fallback serves large content while the swarm is too slow; nil for none.
	Fallback *p2p.Fallback
	// Patience returns how long the source may make no progress before the download counts as stalled.
	Patience func() time.Duration
	// Awaits reports whether a piece of large content is in flight, which counts as progress. It is optional.
	Awaits func(infoHash string) bool
	// Stalled is called when the BitTorrent download has made no progress for the duration of Patience. The download
	// continues during the call, and ends only if Stalled returns an error. It is optional.
	Stalled func(context.Context) error
	// RequestLimiter limits concurrent requests, including the download of small content. SwarmLimiter limits concurrent
	// BitTorrent downloads of large content.
	RequestLimiter, SwarmLimiter Limiter
	// Lead is how long before its expected end a download releases its slot of SwarmLimiter, so that the next download
	// can connect meanwhile.
	Lead time.Duration
	// InRegion forbids the source to ask other regions for the content.
	InRegion bool
	// Offered says that the source has just named this small content, so that Pull need not ask whether it is ready.
	Offered bool
	// Direct has the client and the limit with which large content too comes from the source itself. Pull then expects that
	// the source has the content. It is optional.
	Direct *Source

	unrequested bool // a download sends HeaderUnrequested
}

// HeaderUnrequested marks a download that no Request has preceded, so that a node counts it as a request.
const HeaderUnrequested = "Redflag-Unrequested"

// withoutRequest returns a copy of the source whose downloads send HeaderUnrequested. It returns nil for nil.
func withoutRequest(from *Source) *Source {
	if from == nil {
		return nil
	}
	marked := *from
	marked.unrequested = true
	return &marked
}

// Pull gets content from another member. Small content comes from the member itself, large
// content usually from the swarm. The result counts the bytes by sender. After an interruption, the next call continues.
func (s *Store) Pull(ctx context.Context, from Source, c api.Content, p *Progress) (api.Transfer, error) {
	expected := from.Direct
	if from.Offered {
		expected = &from
	}
	if got, err := s.downloadExpected(ctx, withoutRequest(expected), c, p); api.CodeOf(err) != api.CodeNotFound {
		return got, err
	}
	state, endRequest, err := from.await(ctx, Request{Content: c, InRegion: from.InRegion}, func(bytes int64) {
		p.all.moved.Add(1)
		p.done.Store(bytes / 2) // the other member's own download counts as the first half
	})
	if err != nil {
		return api.Transfer{}, err
	}
	if state.InfoHash == "" {
		defer endRequest()
		return api.Transfer{FromNodes: c.Size}, s.download(ctx, from, c, state.Modified, p)
	}
	endRequest()
	// Early versions send no large content themselves, and neither does a node that is still fetching it.
	if got, err := s.downloadExpected(ctx, from.Direct, c, p); api.CodeOf(err) != api.CodeNotFound {
		return got, err
	}
	endTurn, err := from.SwarmLimiter.take(ctx)
	if err != nil {
		return api.Transfer{}, err
	}
	defer endTurn()
	item := ItemOf(c)
	item.InfoHash = state.InfoHash
	item.PieceLength = state.PieceLength
	if err := s.AddShared(item); err != nil {
		return api.Transfer{}, err
	}
	s.SetModified(c.SHA256, state.Modified)
	if p.all.isEarlyEnabled() {
		p.Settle(nil)
	}
	got, err := s.downloadFromSwarm(ctx, from, item, p, sync.OnceFunc(endTurn))
	// An interrupted download keeps its pieces. A stalled one is removed if FetchesConfig.Early is on, because
	// callers would take its record for content that is ready.
	cancelled := err != nil && ctx.Err() != nil
	if cancelled || (errors.Is(err, ErrStalled) && !p.all.isEarlyEnabled()) {
		return got, err
	}
	if err != nil {
		return got, errors.Join(fmt.Errorf("get content from the swarm: %w", err), s.Remove(c.SHA256))
	}
	return got, nil
}

var errNotExpected = api.Errorf(api.CodeNotFound, "no source is expected to have the content")

// downloadExpected gets content without asking for it first, which saves a round trip. The error has api.CodeNotFound if
// from is nil, or does not have the content.
func (s *Store) downloadExpected(ctx context.Context, from *Source, c api.Content, p *Progress) (api.Transfer, error) {
	if from == nil {
		return api.Transfer{}, errNotExpected
	}
	done, err := from.RequestLimiter.take(ctx)
	if err != nil {
		return api.Transfer{}, err
	}
	defer done()
	if err := s.download(ctx, *from, c, time.Time{}, p); err != nil {
		return api.Transfer{}, err
	}
	return api.Transfer{FromNodes: c.Size}, nil
}

// download gets content from another member with HTTPS.
func (s *Store) download(ctx context.Context, from Source, c api.Content, modified time.Time, p *Progress) error {
	ctx, watch := WatchStall(ctx, from.Patience)
	defer watch.Stop()
	err := s.Receive(ctx, c, p, from.Patience, func(ctx context.Context, at int64) (*http.Response, error) {
		defer watch.Disarm() // from here on, Receive detects a stall of the body
		return from.Get(ctx, c, at)
	})
	if err == nil {
		s.SetModified(c.SHA256, modified)
	}
	return err
}

// Get requests content that the member has, from an offset on. The caller closes the body.
func (from Source) Get(ctx context.Context, c api.Content, at int64) (*http.Response, error) {
	address := from.Client.Server() + PathContents + "/" + c.SHA256
	if c.Restricted() {
		address += "?origin=" + url.QueryEscape(c.Origins[0])
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	outbound.SetRange(req, at)
	api.SetTraceparent(ctx, req.Header)
	if from.unrequested {
		req.Header.Set(HeaderUnrequested, "1")
	}
	resp, err := from.Client.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStalled, err)
	}
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPartialContent {
		return resp, nil
	}
	defer resp.Body.Close()
	refusal := api.Errorf(api.CodeUnavailable, "the member answers %s", resp.Status)
	_ = json.NewDecoder(io.LimitReader(resp.Body, api.MaxBody)).Decode(refusal) // if the body is no api.Error, the HTTP status is reported
	return nil, refusal
}

// downloadFromSwarm downloads large content through BitTorrent, and then verifies its SHA-256, because the source
// may have named the torrent of other content.
func (s *Store) downloadFromSwarm(ctx context.Context, from Source, item Item, p *Progress, endTurn func()) (api.Transfer, error) {
	spec := p2p.FetchSpec{
		InfoHash: item.InfoHash, Length: item.Size, PieceLength: item.PieceLength, Announce: from.Announce, Fallback: from.Fallback,
	}
	ctx, watch := watchStall(ctx, from.Patience, from.Stalled)
	defer watch.Stop()
	var done int64
	began := time.Now()
	before := min(p.done.Load(), item.Size/2)
	got, err := s.cfg.Swarm.Fetch(ctx, spec, func(t api.Transfer) {
		if t.Done > done {
			p.all.moved.Add(t.Done - done)
			p.done.Store(before + int64(float64(item.Size-before)*float64(t.Done)/float64(item.Size)))
			done = t.Done
			watch.Moved()
		} else if from.Awaits != nil && from.Awaits(item.InfoHash) {
			watch.Moved()
		}
		rate := float64(t.FromPeers+t.FromNodes+t.FromFallback) / time.Since(began).Seconds()
		if float64(item.Size-done) < rate*from.Lead.Seconds() {
			endTurn()
		}
	})
	if err != nil {
		return got, err
	}
	return got, s.verifyHash(item.SHA256)
}

// verifyHash verifies the SHA-256 of stored content by reading all of it. Damaged content is removed.
func (s *Store) verifyHash(sha256 string) error {
	r, err := s.Read(sha256)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if item := s.items[sha256]; item != nil {
		item.verified = time.Now()
	}
	return nil
}
