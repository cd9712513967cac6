package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/meter"
	"redflag/internal/secreturl"
)

// The signed index of a package source says what is current, so only its origin can name it. The agent asks there for
// the package manager, so that the request is in the site's bill. Like a poll, it never waits for the allowance:
// without it, nobody would know that a list is held back.

// currentIndex sends a request to the origin of an index. It refuses what only the package manager can do right, such as
// passwords and redirects.
func (m *Mirror) currentIndex(ctx context.Context, r local.OriginRequest) (a local.OriginAnswer, err error) {
	ctx, cancel := context.WithTimeout(m.cfg.Meter.WithPurpose(ctx, meter.Packages), local.IndexTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL, nil)
	if err != nil {
		return a, secreturl.Error(err)
	}
	allowed, _ := api.ParseOrigins(m.cfg.Limits.Settings().Get(api.SettingMirrorOrigins)) // a value of a later version allows nothing
	if !allowed.Allows(req.URL) || secreturl.From(req.URL).HasSecret() || secreturl.HasSecretPath(r.URL) {
		return a, api.Errorf(api.CodeDenied, "the mesh does not serve that source")
	}
	req.Header.Set("User-Agent", "redflag")
	req.Header.Set("Cache-Control", "max-age=0")
	if !r.Since.IsZero() {
		req.Header.Set("If-Modified-Since", r.Since.UTC().Format(http.TimeFormat))
	}
	if r.Tail > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=-%d", r.Tail))
	}
	resp, err := m.origins.Transport.RoundTrip(req)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	return readIndex(resp, !r.Since.IsZero())
}

// readIndex reads an index, its last bytes, or the answer to a conditional request that it is unchanged.
func readIndex(resp *http.Response, conditional bool) (a local.OriginAnswer, err error) {
	if resp.StatusCode == http.StatusNotModified && conditional {
		return a, nil
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusPartialContent || resp.ContentLength > api.SmallContent {
		return a, fmt.Errorf("the upstream repository answers %s, with %d bytes", resp.Status, resp.ContentLength)
	}
	if a.Bytes, err = io.ReadAll(io.LimitReader(resp.Body, api.SmallContent+1)); err != nil {
		return a, err
	}
	a.Size = int64(len(a.Bytes))
	a.Modified, _ = http.ParseTime(resp.Header.Get("Last-Modified"))
	if resp.StatusCode == http.StatusPartialContent {
		var first, last int64
		_, err = fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-%d/%d", &first, &last, &a.Size)
		if err != nil || first < 0 || last != a.Size-1 || first != a.Size-int64(len(a.Bytes)) {
			return a, fmt.Errorf("the upstream repository sends the range %.80q", resp.Header.Get("Content-Range"))
		}
	}
	if len(a.Bytes) == 0 || a.Size > api.SmallContent {
		return a, fmt.Errorf("the index is empty, or larger than %s", api.Bytes(api.SmallContent))
	}
	return a, nil
}

// indexPatch passes a request on to a node. It is always the same node while that responds, because it keeps the base.
func (m *Mirror) indexPatch(ctx context.Context, r deltaproto.IndexRequest) (a deltaproto.IndexAnswer, err error) {
	if m.cfg.Limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasNever {
		return a, errOff
	}
	ctx, cancel := context.WithTimeout(m.cfg.Meter.WithPurpose(ctx, meter.Packages), local.IndexTime)
	defer cancel()
	err = m.errNoNode()
	for _, addr := range m.usableNodes() {
		if err = m.node(addr).Do(ctx, http.MethodPost, deltaproto.PathIndex, r, &a); !interrupted(err) {
			break
		}
	}
	return a, err
}

// acrossOutages repeats a command's request for an index that has failed because the link was lost.
func acrossOutages[In, Out any](m *Mirror, request func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) {
		for tries := 1; ; tries++ {
			out, err := request(ctx, in)
			_, unreached := errors.AsType[net.Error](err)
			if !unreached && !interrupted(err) || !m.Patient(ctx) {
				return out, err
			}
			if !m.outlastOutage(ctx) && tries >= originTries {
				return out, err
			}
		}
	}
}
