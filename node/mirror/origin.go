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
	"redflag/internal/secreturl"
	"redflag/internal/telemetry"
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

const (
	// originTimeout is how long an origin may take to connect or to answer, and
	// originStall how long it may send nothing.
	originTimeout = 15 * time.Second
	originStall   = 30 * time.Second
	// originTries is how often a node continues with the same origin after a broken
	// connection.
	originTries  = 3
	maxRedirects = 5
	connsPerHost = 4
)

// newOriginClient returns a client that sends requests to allowed hosts only. It checks each
// redirect.
func newOriginClient(allowed func() api.Origins, transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport: transport,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects {
				return api.Errorf(api.CodeUnavailable, "the origin redirects more than %d times", maxRedirects)
			}
			if via[0].URL.Scheme == "https" && r.URL.Scheme != "https" {
				return api.Errorf(api.CodeDenied, "the origin redirects from https to http")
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
	return api.Errorf(api.CodeDenied, "nodes may not fetch from %s", host).WithHint("allow it: add it to the setting %s", api.SettingMirrorOrigins)
}

// open requests a file from an offset on. The caller closes the body.
func (m *Mirror) open(ctx context.Context, origin string, at int64) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, origin, nil)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%.200q is not an origin", origin)
	}
	if err := checkOrigin(m.allowed(), req); err != nil {
		return nil, err
	}
	if o, ok := api.ImageOrigin(origin); ok {
		resp, err := m.registries.Get(context.WithValue(ctx, registryKey{}, o.Registry), o, at, -1)
		if err == nil && at > 0 && resp.StatusCode == http.StatusOK {
			_ = resp.Body.Close()
			return nil, errNoRange
		}
		return resp, err
	}
	req.Header.Set("User-Agent", "redflag")
	if at > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
	resp, err := m.origins.Do(req)
	if e, ok := errors.AsType[*api.Error](err); ok {
		return nil, e
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "origin not reachable: %v", secreturl.Error(err))
	}
	if at > 0 && resp.StatusCode == http.StatusOK {
		_ = resp.Body.Close()
		return nil, errNoRange
	}
	want := http.StatusOK
	if at > 0 {
		want = http.StatusPartialContent
	}
	if resp.StatusCode != want {
		_ = resp.Body.Close()
		return nil, statusError(req.URL, resp)
	}
	return resp, nil
}

// ErrForbidden is part of the error for an origin that wants credentials.
var ErrForbidden = errors.New("the origin wants credentials")

func statusError(origin *url.URL, resp *http.Response) error {
	err := api.Errorf(api.CodeNotFound, "origin %s answered %s", api.OriginOf(origin), resp.Status)
	switch resp.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return causedError{ErrForbidden, err}
	case http.StatusNotFound:
	default:
		err.Code = api.CodeUnavailable
	}
	return err
}

// originReader reads a file from an origin. It continues after broken connections.
type originReader struct {
	ctx      context.Context //nolint:containedctx // io.Reader has none
	m        *Mirror
	progress func(n int64)
	url      string
	at, size int64
	tries    int
	modified time.Time // as reported by the origin; zero if not reported
	resp     *http.Response
	cancel   context.CancelFunc
	stall    *time.Timer // ends a connection that sends nothing
}

// Read implements io.Reader.
func (r *originReader) Read(p []byte) (int, error) {
	for {
		if r.at == r.size {
			return 0, io.EOF
		}
		if r.resp == nil {
			if err := r.connect(); err != nil {
				return 0, err
			}
		}
		r.stall.Reset(originStall)
		n, err := r.resp.Body.Read(p[:min(int64(len(p)), r.size-r.at)])
		r.at += int64(n)
		if n > 0 {
			r.progress(int64(n))
			r.m.counters.fromOrigins.Add(int64(n))
		}
		if n > 0 {
			return n, nil
		}
		if err == nil {
			continue
		}
		r.close()
		if r.tries++; r.tries >= originTries || r.ctx.Err() != nil {
			return 0, api.Errorf(api.CodeUnavailable, "the origin closed the connection after %d of %d bytes: %v", r.at, r.size, err)
		}
		telemetry.For(r.ctx, r.m.log).Info("continuing with the origin after a broken connection", "url", secreturl.Redact(r.url), "at", r.at, telemetry.KeyError, err)
	}
}

func (r *originReader) connect() error {
	ctx, cancel := context.WithCancel(r.ctx)
	resp, err := r.m.open(ctx, r.url, r.at) //nolint:bodyclose // close closes it
	if err != nil {
		cancel()
		return err
	}
	r.modified, _ = http.ParseTime(resp.Header.Get("Last-Modified"))
	r.resp, r.cancel, r.stall = resp, cancel, time.AfterFunc(originStall, cancel)
	return nil
}

func (r *originReader) close() {
	if r.resp != nil {
		r.stall.Stop()
		_ = r.resp.Body.Close()
		r.cancel()
		r.resp = nil
	}
}

// fromOrigins gets content from the first origin that has it.
func (m *Mirror) fromOrigins(ctx context.Context, c api.Content, p *contentstore.Progress) error {
	err := error(api.Errorf(api.CodeNotFound, "content %s has no origin", c.SHA256))
	for _, origin := range c.Origins {
		err = m.fromOrigin(ctx, c, origin, p)
		if errors.Is(err, errContinued) || errors.Is(err, errNoRange) { // start over
			_ = os.Remove(m.store.Partial(c.SHA256))
			err = m.fromOrigin(ctx, c, origin, p)
		}
		if errors.Is(err, errNoRange) { // the file ended early even when fetched from the start
			err = api.Errorf(api.CodeNotFound, "origin %s has a shorter file than the one with SHA-256 %s", secreturl.Redact(origin), c.SHA256)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		telemetry.For(ctx, m.log).Info("content not received from origin", "url", secreturl.Redact(origin), telemetry.KeyError, err)
	}
	return err
}

// errContinued means that a file which consists of parts from several attempts has the
// wrong SHA-256.
var errContinued = errors.New("the continued file does not have its SHA-256")

// errNoRange means that an origin can only send whole files.
var errNoRange = errors.New("the origin does not continue files")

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
	body, sum := &originReader{ctx: ctx, m: m, progress: p.Add, url: origin, at: here, size: c.Size}, sha256.New()
	defer body.close()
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
		return api.Errorf(api.CodeNotFound, "origin %s has another file than the one with SHA-256 %s", secreturl.Redact(origin), c.SHA256)
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("write content: %w", err)
	}
	m.store.SetModified(c.SHA256, body.modified)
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
	body := &originReader{ctx: ctx, m: m, url: address}
	defer body.close()
	if err := body.connect(); err != nil { //nolint:contextcheck // body has it
		return c, err
	}
	size := body.resp.ContentLength
	if size <= 0 {
		return m.withoutLength(body)
	}
	if wantSize > 0 && size != wantSize {
		return c, api.Errorf(api.CodeNotFound, "origin %s has a file of %d bytes instead of %d", address, size, wantSize)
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
	done, sum := int64(0), sha256.New()
	body.size, body.progress = size, func(n int64) { done += n; progress(size, done) }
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
	m.store.SetModified(c.SHA256, body.modified)
	return c, m.keep(c, path, torrent)
}
