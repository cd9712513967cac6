package registry

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/sync/singleflight"

	"redflag/api"
)

const (
	// grantTTL is how long a registry's consent to give an object to everybody is
	// remembered. Afterwards the registry is asked again.
	grantTTL = 2 * time.Minute
	// grace is how much longer it is valid while the registry does not answer: a pull may be
	// running.
	grace = 10 * time.Minute
	// sessionTTL is how long the connection data of a repository is kept, with its token.
	sessionTTL = 30 * time.Minute
	// maxRemembered bounds the grants, and the sessions.
	maxRemembered = 8192
	// headTimeout bounds a request to a registry, including the request for a token: ten round trips,
	// possibly over a satellite link.
	headTimeout  = 30 * time.Second
	maxRedirects = 5
	// A request to a busy registry is retried busyTries times, if the registry asks to wait at most busyWait.
	busyTries = 3
	busyWait  = 5 * time.Second
)

// ErrRefused means that a registry requires credentials, or rejects the ones that were sent.
var ErrRefused = errors.New("access denied")

// manifestTypes are the forms of manifests that all current clients know.
var manifestTypes = strings.Join([]string{
	string(types.OCIImageIndex), string(types.OCIManifestSchema1), string(types.DockerManifestList), string(types.DockerManifestSchema2),
}, ", ")

// Client reads from registries. It is safe for concurrent use.
type Client struct {
	// Credentials looks up logins; nil means none. Set it before the first request.
	Credentials Credentials

	// SharesPasswords reports whether Token may return a password; nil means never.
	SharesPasswords func() bool

	base    http.RoundTripper
	plain   func(host string) bool
	flights singleflight.Group

	mu       sync.Mutex
	sessions map[string]expiring[http.RoundTripper]   // by loginKey
	grants   map[string]expiring[api.ImageDescriptor] // by URL
	tokens   map[string]expiring[string]              // by loginKey
}

type expiring[T any] struct {
	value T
	until time.Time
}

// New returns a Client that sends its requests with base. plain reports whether a registry may be
// used without TLS if it offers no TLS. A nil plain allows this for registries on private addresses.
func New(base http.RoundTripper, plain func(host string) bool) *Client {
	return &Client{base: privateRealms{base}, plain: plain, sessions: map[string]expiring[http.RoundTripper]{}, grants: map[string]expiring[api.ImageDescriptor]{}, tokens: map[string]expiring[string]{}}
}

// Head describes an object. It returns an error with CodeNotFound if the registry does not
// give it to everybody. A tag is looked up each time; for a digest the answer is remembered
// for two minutes, and longer while the registry does not respond.
func (c *Client) Head(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	if err := o.Validate(); err != nil {
		return api.ImageDescriptor{}, err
	}
	if d, ok := recall(c, c.grants, scoped(ctx, o.URL())); ok {
		return d, nil
	}
	answer := c.flights.DoChan(scoped(ctx, o.URL()), func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), headTimeout) // others may wait for it too
		defer cancel()
		d, err := c.head(ctx, o)
		if err == nil {
			remember(c, c.grants, scoped(ctx, d.Origins[0]), d, grantTTL)
		}
		return d, err
	})
	var d api.ImageDescriptor
	var err error
	select {
	case r := <-answer:
		d, err = r.Val.(api.ImageDescriptor), r.Err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil && api.CodeOf(err) != api.CodeNotFound {
		c.mu.Lock()
		defer c.mu.Unlock()
		if old, ok := c.grants[scoped(ctx, o.URL())]; ok && time.Since(old.until) < grace {
			return old.value, nil
		}
	}
	return d, err
}

func (c *Client) head(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	d := api.ImageDescriptor{}
	d.SHA256 = o.SHA256()
	resp, err := c.send(ctx, http.MethodHead, o, "")
	if err == nil {
		_ = resp.Body.Close()
		d.MediaType, d.Size = resp.Header.Get("Content-Type"), resp.ContentLength
		if sum, ok := strings.CutPrefix(resp.Header.Get("Docker-Content-Digest"), "sha256:"); ok && d.SHA256 == "" {
			d.SHA256 = sum
		}
	}
	if e, ok := errors.AsType[*transport.Error](err); ok && (e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusNotFound) || ctx.Err() != nil {
		return d, explain(o, cmp.Or(err, ctx.Err()))
	}
	// Some registries and their blob stores answer only GET, or answer HEAD without a length.
	if err != nil || !api.ValidSHA256(d.SHA256) || d.Size <= 0 {
		if d, err = c.measure(ctx, o); err != nil {
			return api.ImageDescriptor{}, err
		}
	}
	o.Reference = "sha256:" + d.SHA256
	d.Origins = []string{o.URL()}
	if err := d.Validate(); err != nil {
		return api.ImageDescriptor{}, api.Errorf(api.CodeUnavailable, "registry %s does not describe %s: %v", o.Registry, o.Reference, err)
	}
	return d, nil
}

// measure learns an object's digest and size by reading a whole manifest, or the first byte of a blob.
func (c *Client) measure(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
	part := ""
	if o.Kind == api.ImageBlobs {
		part = "bytes=0-0"
	}
	resp, err := c.do(ctx, http.MethodGet, o, part)
	if err != nil {
		return d, err
	}
	defer resp.Body.Close()
	d.MediaType = resp.Header.Get("Content-Type")
	if o.Kind == api.ImageBlobs {
		d.SHA256, d.Size = o.SHA256(), resp.ContentLength
		if resp.StatusCode == http.StatusPartialContent {
			_, whole, _ := strings.Cut(resp.Header.Get("Content-Range"), "/")
			d.Size, _ = strconv.ParseInt(whole, 10, 64) // the caller refuses 0
		}
		return d, nil
	}
	b, err := ReadManifest(o, resp.Body)
	if err != nil {
		return d, err
	}
	h := sha256.Sum256(b)
	d.SHA256, d.Size = hex.EncodeToString(h[:]), int64(len(b))
	return d, nil
}

// ReadManifest reads the text of a manifest, and refuses one of more than MaxManifest bytes.
func ReadManifest(o api.ImageObject, r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxManifest+1))
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "registry %s: manifest not read: %v", o.Registry, err)
	}
	if len(b) > MaxManifest {
		return nil, api.Errorf(api.CodeUnavailable, "registry %s: the manifest is larger than %d bytes", o.Registry, MaxManifest)
	}
	return b, nil
}

// Get requests an object from an offset on, which may be 0, up to and including the byte
// last; -1 for all. The caller closes the body, and checks the status: a registry may answer
// with the whole object.
func (c *Client) Get(ctx context.Context, o api.ImageObject, at, last int64) (*http.Response, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	part := ""
	switch {
	case last >= 0:
		part = fmt.Sprintf("bytes=%d-%d", at, last)
	case at > 0:
		part = fmt.Sprintf("bytes=%d-", at)
	}
	return c.do(ctx, http.MethodGet, o, part)
}

// Pass forwards another client's request. part is its Range header, and may be empty. The caller closes
// the body.
func (c *Client) Pass(ctx context.Context, method string, o api.ImageObject, part string) (*http.Response, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	return c.do(ctx, method, o, part)
}

// CanRead reports whether the registry lists the tags of an object's repository. Some registries
// answer 404 for objects that the caller may not see, so only this check shows that an object was deleted.
func (c *Client) CanRead(ctx context.Context, o api.ImageObject) bool {
	o.Kind, o.Reference = "tags", "list?n=1"
	resp, err := c.send(ctx, http.MethodGet, o, "")
	return err == nil && resp.Body.Close() == nil
}

// recall returns what remember has stored, until it expires.
func recall[T any](c *Client, from map[string]expiring[T], key string) (T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := from[key]
	return e.value, ok && time.Now().Before(e.until)
}

func remember[T any](c *Client, in map[string]expiring[T], key string, value T, ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if len(in) >= maxRemembered {
		for k, e := range in {
			if now.After(e.until) {
				delete(in, k)
			}
		}
		if len(in) >= maxRemembered {
			clear(in)
		}
	}
	in[key] = expiring[T]{value, now.Add(ttl)}
}
