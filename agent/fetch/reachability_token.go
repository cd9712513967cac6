package fetch

import (
	"context"
	"net/http"

	"redflag/api"
	"redflag/internal/containers/registry"
)

// currentToken returns the latest token with which a node may read the download's private image from its registry, or "".
func (d *download) currentToken() string {
	if renewed := d.renewedToken.Load(); renewed != nil {
		return *renewed
	}
	return d.token
}

// renewToken asks the image registry for a new token, because the token may expire during a download. It does not ask while the
// link is lost, because the failure would be cached.
func (r *reachability) renewToken(ctx context.Context, d *download) {
	origin := d.origin.Load()
	if origin == nil || origin.NewToken == nil || r.allNodesSilent() {
		return
	}
	if token := origin.NewToken(ctx); token != "" {
		d.renewedToken.Store(&token)
	}
}

// nodeClientFor returns a client for the node at an address, whose requests carry the download's registry token.
func (r *reachability) nodeClientFor(d *download, addr string) *api.Client {
	client := *r.http
	client.Transport = tokenTransport{r.http.Transport, d}
	return api.MemberClient(&client, "https://"+addr)
}

// tokenTransport is an HTTP transport that adds the registry token of a download to each request.
type tokenTransport struct {
	http.RoundTripper
	download *download
}

// RoundTrip implements http.RoundTripper.
func (t tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.RoundTripper.RoundTrip(registry.RequestWithToken(r, t.download.currentToken()))
}

// CloseIdleConnections closes the idle connections of the wrapped transport. http.Client calls it.
func (t tokenTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.RoundTripper}).CloseIdleConnections()
}
