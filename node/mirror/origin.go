package mirror

import (
	"context"
	"crypto/rand"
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
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/outbound"
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

const (
	// originTimeout is how long an origin may take to connect or to answer.
	originTimeout = 15 * time.Second
	maxRedirects  = 5
	connsPerHost  = 4
)

// newOriginClient returns a client that sends requests to allowed hosts only. It checks each
// redirect.
func newOriginClient(allowed func() api.Origins, transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport: transport,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects {
				return api.Errorf(api.CodeUnavailable, "the upstream repository redirects more than %d times", maxRedirects)
			}
			if via[0].URL.Scheme == "https" && r.URL.Scheme != "https" {
				return api.Errorf(api.CodeDenied, "the upstream repository redirects from https to http")
			}
			return checkOrigin(allowed(), r)
		},
	}
}

func checkOrigin(allowed api.Origins, r *http.Request) error {
	if allowed.Allows(r.URL) {
		return nil
	}
	return refusal(r.URL)
}

// checkOrigins returns an error if this node may use none of the origins of content, so
// that it makes no room for content that it cannot get.
func (m *Mirror) checkOrigins(c api.Content) error {
	err, allowed := error(nil), m.allowed()
	for _, origin := range c.Origins {
		u, parseErr := url.Parse(origin)
		if parseErr != nil {
			continue
		}
		if allowed.Allows(u) {
			return nil
		}
		err = refusal(u)
	}
	return err
}

func refusal(u *url.URL) error {
	host := api.OriginOf(u)
	return api.Errorf(api.CodeDenied, "nodes may not fetch from %s", host).
		WithHint("add it to the setting %s: redflag mirror origins --allow %s, with its address if that is private; redflag patches setup finds both", api.SettingMirrorOrigins, host)
}

// open requests a file from an offset on. The caller closes the body.
func (m *Mirror) open(ctx context.Context, origin string, at int64) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, origin, nil)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%.200q is not an upstream URL", origin)
	}
	if err := checkOrigin(m.allowed(), req); err != nil {
		return nil, err
	}
	if o, ok := api.ImageOrigin(origin); ok {
		return m.registries.Get(context.WithValue(ctx, registryKey{}, o.Registry), o, at, -1)
	}
	req.Header.Set("User-Agent", "redflag")
	outbound.SetRange(req, at)
	resp, err := m.origins.Do(req)
	if e, ok := errors.AsType[*api.Error](err); ok {
		return nil, e
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "upstream repository not reachable: %v", secreturl.Error(err))
	}
	if resp.StatusCode != http.StatusOK && (at == 0 || resp.StatusCode != http.StatusPartialContent) {
		_ = resp.Body.Close()
		return nil, statusError(req.URL, resp)
	}
	return resp, nil
}

// ErrForbidden is part of the error for an origin that wants credentials.
var ErrForbidden = errors.New("the upstream repository wants credentials")

func statusError(origin *url.URL, resp *http.Response) error {
	err := api.Errorf(api.CodeNotFound, "upstream repository %s answered %s", api.OriginOf(origin), resp.Status)
	switch resp.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return causedError{ErrForbidden, err}
	case http.StatusNotFound, http.StatusGone:
	default:
		err.Code = api.CodeUnavailable
		if wait := api.RetryAfter(resp.Header, time.Now()); wait > 0 {
			return causedError{busyError{time.Duration(wait)}, err}
		}
	}
	return err
}

// read connects to an origin, and returns a reader for a file from an offset on, with the first answer. It makes only
// one attempt, because another origin may be up. The caller closes the reader.
func (m *Mirror) read(ctx context.Context, origin string, at, size int64, progress func(n int64)) (*outbound.Reader, *http.Response, error) {
	r := outbound.NewReader(ctx, at, size, func(ctx context.Context, at int64) (*http.Response, error) { return m.open(ctx, origin, at) })
	r.Received = func(n int64) { progress(n); m.counters.fromOrigins.Add(n) }
	if at == size {
		return r, &http.Response{}, nil
	}
	resp, err := r.Connect() //nolint:contextcheck // r has it
	return r, resp, err
}

// modified returns when the origin has last changed a file, or zero if it does not say.
func modified(resp *http.Response) time.Time {
	at, _ := http.ParseTime(resp.Header.Get("Last-Modified"))
	return at
}

// fromOrigins gets content from the first origin that has it.
func (m *Mirror) fromOrigins(ctx context.Context, c api.Content, p *contentstore.Progress) error {
	err := error(api.Errorf(api.CodeNotFound, "content %s has no upstream URL", c.SHA256))
	for _, origin := range c.Origins {
		err = m.fromOrigin(ctx, c, origin, p)
		if errors.Is(err, errContinued) { // start over
			_ = os.Remove(m.store.Partial(c.SHA256))
			err = m.fromOrigin(ctx, c, origin, p)
		}
		if errors.Is(err, outbound.ErrShort) {
			err = api.Errorf(api.CodeNotFound, "upstream repository %s has a shorter file than the one with SHA-256 %s", secreturl.Redact(origin), c.SHA256)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		telemetry.For(ctx, m.log).Info("content not received from upstream", "url", secreturl.Redact(origin), telemetry.KeyError, err)
	}
	return err
}

// errContinued means that a file which consists of parts from several attempts has the
// wrong SHA-256.
var errContinued = errors.New("the continued file does not have its SHA-256")

// fromOrigin gets content from one origin. It continues with the part that an earlier
// attempt has left on the disk, and makes the torrent of large content while that arrives.
func (m *Mirror) fromOrigin(ctx context.Context, c api.Content, origin string, p *contentstore.Progress) error {
	path := m.store.Partial(c.SHA256)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("create content: %w", err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("read partial content: %w", err)
	}
	here := info.Size()
	if here > c.Size {
		here = 0
		if err := file.Truncate(0); err != nil {
			return fmt.Errorf("discard partial content: %w", err)
		}
	}
	body, resp, err := m.read(ctx, origin, here, c.Size, p.Add) //nolint:bodyclose // body closes it
	if err != nil {
		return fmt.Errorf("receive content: %w", err)
	}
	defer body.Close() //nolint:errcheck // it has nothing to lose
	sum := sha256.New()
	r := io.TeeReader(io.MultiReader(io.LimitReader(file, here), io.TeeReader(body, file)), sum)
	torrent, err := receive(r, c.Size)
	if err != nil {
		return fmt.Errorf("receive content: %w", err)
	}
	if hex.EncodeToString(sum.Sum(nil)) != c.SHA256 {
		_ = os.Remove(path)
		if here > 0 {
			return errContinued
		}
		return api.Errorf(api.CodeNotFound, "upstream repository %s has another file than the one with SHA-256 %s", secreturl.Redact(origin), c.SHA256)
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("write content: %w", err)
	}
	m.store.SetModified(c.SHA256, modified(resp))
	return m.keep(c, path, torrent)
}

// receive reads content to its end, and makes the torrent of large content.
func receive(r io.Reader, size int64) (t infodict.Torrent, err error) {
	if size > api.SmallContent {
		return infodict.Make(r, size)
	}
	n, err := io.Copy(io.Discard, r)
	if err == nil && n != size {
		err = io.ErrUnexpectedEOF
	}
	return t, err
}

// keep moves a complete file into the store, and shares large content in the swarm.
func (m *Mirror) keep(c api.Content, path string, torrent infodict.Torrent) error {
	item := contentstore.ItemOf(c)
	if torrent.InfoHash == "" {
		return m.store.AddFile(path, item)
	}
	item.InfoHash, item.PieceLength = torrent.InfoHash, torrent.PieceLength
	if err := m.store.AddShared(item); err != nil {
		return err
	}
	if err := m.payloads.Swarm.Import(torrent, path); err != nil {
		return fmt.Errorf("share content: %w", err)
	}
	return nil
}

// fromURL gets a file of which only the URL is known, and the size unless wantSize is 0.
func (m *Mirror) fromURL(ctx context.Context, address string, wantSize int64, progress func(size, done int64)) (c api.Content, err error) {
	var size, done int64
	body, resp, err := m.read(ctx, address, 0, -1, func(n int64) { //nolint:bodyclose // body closes it
		if done += n; size > 0 {
			progress(size, min(done, size))
		}
	})
	if err != nil {
		return c, err
	}
	defer body.Close() //nolint:errcheck // it has nothing to lose
	if size = resp.ContentLength; size <= 0 {
		return m.withoutLength(address, body)
	}
	if wantSize > 0 && size != wantSize {
		return c, api.Errorf(api.CodeNotFound, "upstream repository %s has a file of %d bytes instead of %d", address, size, wantSize)
	}
	// A temporary key, random because two callers may fetch the same URL.
	sumOfURL := sha256.Sum256([]byte(address + rand.Text()))
	key := hex.EncodeToString(sumOfURL[:])
	release, err := m.reserve(key, size)
	if err != nil {
		return c, err
	}
	defer release()
	path := m.store.Partial(key)
	file, err := os.Create(path)
	if err != nil {
		return c, fmt.Errorf("create content: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	body.Size = size
	torrent, err := receive(io.TeeReader(body, io.MultiWriter(file, sum)), size)
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return c, errors.Join(fmt.Errorf("receive content: %w", err), os.Remove(path))
	}
	c = api.Content{SHA256: hex.EncodeToString(sum.Sum(nil)), Size: size, Origins: []string{address}}
	if m.has(c.SHA256) {
		return c, os.Remove(path)
	}
	m.store.SetModified(c.SHA256, modified(resp))
	return c, m.keep(c, path, torrent)
}
