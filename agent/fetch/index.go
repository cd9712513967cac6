package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
)

// The signed index of a package source says which packages are current, so it must come from the source itself. The agent
// requests it on behalf of the package manager, so that the bytes count in the site's data usage. The request never waits for the
// data cap, because without the index nobody would know that updates are held back.

// currentIndex fetches the signed index of a package source from its origin, for a package manager. It refuses addresses with
// passwords, and follows no redirect: the package manager handles those itself.
func (f *Fetcher) currentIndex(ctx context.Context, r local.OriginRequest) (a local.OriginAnswer, err error) {
	ctx, cancel := context.WithTimeout(f.cfg.Meter.WithPurpose(ctx, meter.Packages), local.IndexTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL, nil)
	if err != nil {
		return a, secreturl.Error(err)
	}
	// a value in an unknown syntax allows no origin
	allowed, _ := api.ParseOrigins(f.cfg.Limits.Settings().Get(api.SettingMirrorOrigins))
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
	resp, err := f.origins.Transport.RoundTrip(req)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	return readIndex(resp, !r.Since.IsZero())
}

// readIndex reads an origin's response with an index, or with its last bytes. If a conditional request finds the index
// unchanged, the answer is empty.
func readIndex(resp *http.Response, conditional bool) (a local.OriginAnswer, err error) {
	if resp.StatusCode == http.StatusNotModified && conditional {
		return a, nil
	}
	hasBody := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPartialContent
	if !hasBody || resp.ContentLength > api.SmallContent {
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

// indexPatch asks a node for the delta between two versions of a package index. It keeps to the first node that responds, because
// that node has the earlier version from the last request.
func (f *Fetcher) indexPatch(ctx context.Context, r deltaproto.IndexRequest) (a deltaproto.IndexAnswer, err error) {
	if f.cfg.Limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasNever {
		return a, errOff
	}
	ctx, cancel := context.WithTimeout(f.cfg.Meter.WithPurpose(ctx, meter.Packages), local.IndexTime)
	defer cancel()
	err = f.reach.errNoNode()
	for _, addr := range f.reach.usableNodes() {
		err = f.reach.nodeClient(addr).Do(ctx, http.MethodPost, deltaproto.PathIndex, r, &a)
		if !isInterruption(err) {
			break
		}
	}
	return a, err
}

// retryAfterOutages wraps a request for a package index. If the request is for a command and fails because the link is lost,
// the wrapper waits for the link and repeats it.
func retryAfterOutages[In, Out any](f *Fetcher, forCommand bool, request func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) {
		d := localDownload(forCommand, File{})
		for tries := 1; ; tries++ {
			out, err := request(ctx, in)
			_, unreached := errors.AsType[net.Error](err)
			linkFailed := unreached || isInterruption(err)
			if !linkFailed || !f.jobs.mayWaitForLink(d) {
				return out, err
			}
			if !f.reach.waitIfLinkLost(ctx, d) && tries >= originTries {
				return out, err
			}
		}
	}
}
