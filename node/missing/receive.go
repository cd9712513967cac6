package missing

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/internal/wire/bringproto"
	"redflag/node/access"
	"redflag/node/web"
	"redflag/trust"
)

// Routes returns the routes of this package.
func (s *Search) Routes() []web.Route {
	return []web.Route{
		web.On("GET "+bringproto.PathList, web.Agents, s.List),
		web.On("POST "+bringproto.PathOffer, web.Agents, web.WithBody(s.Offer)),
		web.On("POST "+bringproto.PathNext, web.Agents, s.Next),
		{Pattern: "PUT " + bringproto.PathFiles + "{key}", Caller: web.Agents, Handler: s.Receive, Streams: true},
		web.On("POST "+pathExchange, web.Nodes, web.WithBody(s.MeshExchange)),
	}
}

// List tells a machine which files no node has.
func (s *Search) List(*http.Request) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.board.list(), nil
}

// Offer takes the offer of a machine.
func (s *Search) Offer(r *http.Request, offer bringproto.Offer) (any, error) {
	if len(offer.Keys) > bringproto.MaxKeys {
		return nil, api.Errorf(api.CodeInvalid, "the offer names %d files, and the limit is %d", len(offer.Keys), bringproto.MaxKeys)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.board.offer(access.Identity(r.Context()).ID, offer.Keys, offer.Metered, time.Now())
	s.changed.Notify()
	return nil, nil
}

// partial is the beginning of a file. Only the machine that has sent it may continue it: if the hash is wrong, one machine is to blame.
type partial struct{ agent, key, path string }

func (p *partial) size() int64 {
	info, err := os.Stat(p.path)
	if err != nil {
		return 0
	}
	return info.Size()
}

func (p *partial) remove() {
	if p.path != "" {
		_ = os.Remove(p.path) // or else the next start removes it
	}
	*p = partial{}
}

func (s *Search) dir() string { return s.cfg.Replica.Path("brought") }

// Next tells the machine with the turn which file to upload. Its turn ends when there is none.
func (s *Search) Next(r *http.Request) (any, error) {
	for {
		next, size := s.choose(access.Identity(r.Context()).ID)
		rest := size - next.Offset
		if next.Key == "" || s.cfg.Replica.MakeRoom(r.Context(), rest) >= rest {
			return next, nil
		}
		s.postpone(next.Key, fmt.Errorf("its disk has no room for %s", api.Bytes(rest)), roomPause)
	}
}

// choose returns the next file for a machine, with its size.
func (s *Search) choose(agent string) (_ bringproto.Next, size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := s.board, time.Now()
	if b.turn.agent != agent || s.receiving {
		return bringproto.Next{}, 0
	}
	w := b.nextFor(agent, s.partial.key, now)
	if w == nil {
		b.turn = turn{}
		return bringproto.Next{}, 0
	}
	if b.turn.key != w.key() {
		b.turn.key = w.key()
		b.turn.lastProgress = now.Add(time.Duration(w.Size/slowestCheck) * time.Second)
	}
	w.unkept = false
	if s.partial.agent != agent || s.partial.key != w.key() {
		s.partial.remove()
		s.partial = partial{agent, w.key(), filepath.Join(s.dir(), rand.Text())}
	}
	return bringproto.Next{Key: w.key(), Offset: s.partial.size()}, w.Size
}

// No machine is asked for a file for roomPause if this node has no room for it, and for failurePause if it could not keep an upload.
const (
	roomPause    = time.Minute
	failurePause = time.Hour
)

// postpone spares the machines while this node cannot keep a file.
func (s *Search) postpone(key string, why error, pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.board.files[key]; w != nil {
		s.log.Warn("this node cannot keep a missing file", "file", w.Name, "artifact", w.Artifact, "version", w.Version, telemetry.KeyError, why)
		w.unkept = true
		w.retryAt = time.Now().Add(pause)
	}
}

// Receive takes the rest of the file that Next has named, within this node's caps.
func (s *Search) Receive(r *http.Request) (any, error) {
	ctx := r.Context()
	k, to, err := s.beginReceiving(r)
	if err != nil {
		return nil, err
	}
	defer s.endReceiving()
	web.Limit(ctx, s.cfg.RateLimits)
	err = s.append(to, r.Body, r.ContentLength)
	if err == nil {
		err = s.take(ctx, k, to)
	}
	if api.CodeOf(err) == api.CodeInternal {
		s.postpone(to.key, err, failurePause)
	}
	return nil, err
}

// beginReceiving checks that a request is the upload that Next has asked for.
func (s *Search) beginReceiving(r *http.Request) (kept, partial, error) {
	agent, key := access.Identity(r.Context()).ID, r.PathValue("key")
	s.mu.Lock()
	defer s.mu.Unlock()
	w, here := s.board.files[key], s.partial.size()
	switch {
	case w == nil, s.receiving, s.board.turn.agent != agent, s.partial.agent != agent, s.partial.key != key:
		return kept{}, partial{}, api.Errorf(api.CodeConflict, "node %s has not asked for this file", s.cfg.Replica.ID)
	case r.URL.Query().Get(bringproto.QueryOffset) != strconv.FormatInt(here, 10):
		return kept{}, partial{}, api.Errorf(api.CodeConflict, "the upload must begin at byte %d", here)
	case !w.fits(here, r.ContentLength):
		s.board.refuse(agent)
		return kept{}, partial{}, api.Errorf(api.CodeInvalid, "the upload does not have the size of %s", w.Name)
	}
	s.receiving = true
	return w.kept, s.partial, nil
}

// fits reports whether the file may consist of the bytes that are here, and of rest more.
func (f *File) fits(here, rest int64) bool {
	if f.Size == 0 {
		return rest >= 0 && rest <= registry.MaxManifest-here
	}
	return rest == f.Size-here
}

func (s *Search) endReceiving() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.receiving = false
}

// append adds length bytes to a partial file, for as long as their sender has the turn.
func (s *Search) append(to partial, body io.Reader, length int64) error {
	if err := os.MkdirAll(s.dir(), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(to.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	buffer := make([]byte, leastProgress)
	for length > 0 {
		n, broken := io.ReadFull(body, buffer[:min(length, leastProgress)])
		if _, err := file.Write(buffer[:n]); err != nil {
			return fmt.Errorf("write the file that a machine brings: %w", err)
		}
		if broken != nil {
			return api.Errorf(api.CodeInvalid, "the upload ended early")
		}
		if !s.progressed(to) {
			return api.Errorf(api.CodeConflict, "the upload is too slow, or node %s has got the file in another way", s.cfg.Replica.ID)
		}
		length -= int64(n)
	}
	return file.Sync()
}

// progressed notes the progress of an upload, and reports whether that is still wanted.
func (s *Search) progressed(to partial) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.board.turn.agent != to.agent || s.partial != to {
		return false
	}
	s.board.progressed(time.Now())
	return true
}

// take passes a complete file on to its Keeper.
func (s *Search) take(ctx context.Context, k kept, from partial) error {
	log := telemetry.For(ctx, s.log).With("file", k.Name, "artifact", k.Artifact, "version", k.Version, telemetry.KeyAgent, from.agent)
	k.Size = from.size()
	err := verify(from.path, k.Content)
	if err == nil {
		err = k.keeper.Take(k.File, from.path)
	}
	s.catalog.expire()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial.remove()
	if errors.Is(err, trust.ErrHash) {
		log.Warn("a machine has brought a wrong file", telemetry.KeyError, err)
		s.board.refuse(from.agent)
		return api.Errorf(api.CodeInvalid, "%v", err)
	}
	if err != nil {
		return err
	}
	log.Info("a machine has brought a file", "bytes", k.Size)
	delete(s.board.files, k.key())
	return nil
}

func verify(path string, want api.Content) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return trust.CopyVerified(io.Discard, file, want.Size, want.SHA256)
}
