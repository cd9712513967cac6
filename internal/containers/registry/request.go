package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// do sends a request and returns the response if it was successful.
func (c *Client) do(ctx context.Context, method string, o api.ImageObject, part string) (*http.Response, error) {
	resp, err := c.send(ctx, method, o, part)
	if err != nil {
		return nil, explain(o, err)
	}
	return resp, nil
}

// send is like do, but returns the transport's errors unchanged.
func (c *Client) send(ctx context.Context, method string, o api.ImageObject, part string) (*http.Response, error) {
	session, scheme, err := c.session(ctx, o)
	if err != nil {
		return nil, err
	}
	host, _ := name.NewRegistry(o.Registry) // session has checked it
	req, err := http.NewRequestWithContext(ctx, method, scheme+"://"+host.RegistryStr()+"/v2/"+o.Repository+"/"+o.Kind+"/"+o.Reference, nil)
	if err != nil {
		return nil, err
	}
	if o.Kind == api.ImageManifests {
		req.Header.Set("Accept", manifestTypes)
	}
	if part != "" {
		req.Header.Set("Range", part)
	}
	resp, err := patiently(&http.Client{Transport: session, CheckRedirect: checkRedirect}, req)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// patiently sends a request, and repeats it while the registry is busy.
func patiently(client *http.Client, req *http.Request) (*http.Response, error) {
	for try := 0; ; try++ {
		resp, err := client.Do(req)
		if err != nil || resp.StatusCode != http.StatusTooManyRequests || try == busyTries {
			return resp, err
		}
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		wait := max(time.Duration(seconds)*time.Second, time.Second)
		if wait > busyWait {
			return resp, nil
		}
		_ = resp.Body.Close()
		if !backoff.Sleep(req.Context(), wait) {
			return nil, req.Context().Err()
		}
	}
}

// checkRedirect lets registries send clients to the hosts that store their blobs.
func checkRedirect(r *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return api.Errorf(api.CodeUnavailable, "the registry redirects more than %d times", maxRedirects)
	}
	if via[0].URL.Scheme == "https" && r.URL.Scheme != "https" {
		return api.Errorf(api.CodeDenied, "the registry redirects from https to http")
	}
	return nil
}

// session returns the transport for a repository, which has an anonymous token if the
// registry wants one.
func (c *Client) session(ctx context.Context, o api.ImageObject) (http.RoundTripper, string, error) {
	host, err := name.NewRegistry(o.Registry, c.options(o)...)
	if err != nil {
		return nil, "", err
	}
	login := c.login(ctx, o)
	key := loginKey(o, login)
	if s, ok := recall(c, c.sessions, key); ok {
		return s, host.Scheme(), nil
	}
	s, err := transport.NewWithContext(ctx, host, authenticator(login), c.base, []string{host.Repo(o.Repository).Scope(transport.PullScope)})
	if err != nil {
		return nil, "", err
	}
	remember(c, c.sessions, key, s, sessionTTL)
	return s, host.Scheme(), nil
}

// options lets the client use a registry that offers no TLS in two cases: if this is explicitly allowed, and for
// local network names (RFC 6762), for which there are no public certificates.
func (c *Client) options(o api.ImageObject) []name.Option {
	host, _, _ := strings.Cut(o.Registry, ":")
	if strings.HasSuffix(host, ".local") || c.plain != nil && c.plain(o.Registry) {
		return []name.Option{name.Insecure}
	}
	return nil
}

// explain converts an error of a registry.
func explain(o api.ImageObject, err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*transport.Error](err); ok {
		switch e.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden:
			return fmt.Errorf("%w: %w", ErrRefused, api.Errorf(api.CodeNotFound, "registry %s does not give %s of %s to everybody", o.Registry, o.Reference, o.Repository))
		case http.StatusNotFound:
			return api.Errorf(api.CodeNotFound, "registry %s does not have %s of %s", o.Registry, o.Reference, o.Repository)
		}
	}
	return api.Errorf(api.CodeUnavailable, "registry %s: %v", o.Registry, err)
}
