package fleet

import (
	"io"
	"net/http"
	"net/url"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// nodeProxy forwards the requests of the dashboard's pages to a node. The browser holds the
// operator's key in the same origin, so an answer must never become a page, a script or a worker
// there, whatever a stolen node sends: only the status, JSON and a few known headers pass.
type nodeProxy struct{ client *api.Client }

// requestHeaders and answerHeaders are the headers that the proxy forwards.
var (
	requestHeaders = []string{"Accept", "Authorization", "Content-Type", "Idempotency-Key", "If-Match", "Traceparent"}
	answerHeaders  = []string{"Etag", "Retry-After", "Traceparent", api.HeaderWarning}
)

// ServeHTTP implements http.Handler.
func (p nodeProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
	h.Set("Content-Type", "application/json")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	if !isFetch(r) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"code":"permission_denied","message":"only the pages of the dashboard may request this"}`)
		return
	}
	resp, err := p.send(r)
	if err != nil || resp.StatusCode < http.StatusOK || (resp.StatusCode >= http.StatusMultipleChoices && resp.StatusCode < http.StatusBadRequest) {
		if err == nil {
			_ = resp.Body.Close()
		}
		// This finds a node that responds, for the next request. The page repeats this one.
		_ = p.client.Do(r.Context(), http.MethodGet, "/v1/operators/self", nil, nil)
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer resp.Body.Close()
	for _, name := range answerHeaders {
		for _, v := range resp.Header.Values(name) {
			h.Add(name, v)
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body)
}

// isFetch reports whether a page's script sent the request. Browsers indicate this in each request;
// other programs, and browsers before 2023, do not.
func isFetch(r *http.Request) bool {
	dest, site := r.Header.Get("Sec-Fetch-Dest"), r.Header.Get("Sec-Fetch-Site")
	return (dest == "" || dest == "empty") && (site == "" || site == "same-origin") && r.Header.Get("Service-Worker") == ""
}

func (p nodeProxy) send(r *http.Request) (*http.Response, error) {
	to, err := url.Parse(p.client.Server())
	if err != nil {
		return nil, err
	}
	to.Path, to.RawPath, to.RawQuery = r.URL.Path, r.URL.RawPath, r.URL.RawQuery
	req, err := http.NewRequestWithContext(r.Context(), r.Method, to.String(), r.Body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = r.ContentLength
	if r.ContentLength == 0 {
		req.Body = http.NoBody
	}
	for _, name := range requestHeaders {
		if v := r.Header.Get(name); v != "" && !strings.ContainsAny(v, "\r\n") {
			req.Header.Set(name, v)
		}
	}
	transport := cli.PlainTransport(p.client)
	if transport == nil {
		transport = http.DefaultTransport
	}
	return transport.RoundTrip(req)
}
