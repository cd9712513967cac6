package nodes

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// slowRoundTrip is the round trip from which bytes matter more than a node's processor time, or the latest news.
	slowRoundTrip = 500 * time.Millisecond
	// gzipped is the media type of a compressed answer.
	gzipped = "application/gzip"
)

// SlowLink reports whether requests should spare the site's link.
func (l *List) SlowLink() bool { return l.RoundTrip() >= slowRoundTrip }

// compressKey marks the context of a request that accepts a compressed answer.
type compressKey struct{}

// sparing returns a context whose requests ask for compressed answers if the link is slow.
func (m *Client) sparing(ctx context.Context) context.Context {
	if !m.Nodes.SlowLink() {
		return ctx
	}
	return context.WithValue(ctx, compressKey{}, true)
}

// send sends a request that the caller owns, and unpacks its answer. The API client limits the unpacked size.
func (t *transport) send(req *http.Request) (*http.Response, error) {
	if req.Context().Value(compressKey{}) == nil {
		return t.Transport.RoundTrip(req)
	}
	req.Header.Set("Accept", gzipped)
	resp, err := t.Transport.RoundTrip(req)
	if err != nil || resp.Header.Get("Content-Type") != gzipped {
		return resp, err
	}
	unpacked, err := gzip.NewReader(resp.Body)
	if err != nil {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("unpack answer: %w", err)
	}
	resp.Header.Set("Content-Type", "application/json")
	resp.ContentLength = -1
	resp.Body = struct {
		io.Reader
		io.Closer
	}{unpacked, resp.Body}
	return resp, nil
}
