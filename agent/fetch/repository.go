package fetch

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"

	"redflag/agent/fetch/link"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/net/meter"
	"redflag/internal/net/outbound"
)

// fromRepository downloads a file from a repository for which this machine has its own credentials, and streams the file to a
// local program. The file is not cached, because neighbours have no permission for that repository.
func (f *Fetcher) fromRepository(w http.ResponseWriter, r *http.Request, d *download) {
	var file local.RepositoryFile
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&file)
	from, ok := repomd.ParseAddress(file.BaseURL)
	if err != nil || !ok || file.Size <= 0 {
		writeJSON(w, nil, api.Errorf(api.CodeInvalid, "the request names no file of a repository")) // err may quote the secret
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // the server notices a disconnect only after the body has been read
	w.Header().Set("Trailer", local.TrailerError+", "+local.TrailerCode)
	var received atomic.Int64
	cost := link.Download{
		Name:     f.cfg.ID + " " + file.URL, // the site pays for each machine
		Priority: f.jobs.priority(meter.Packages), Missing: func() int64 { return max(0, file.Size-received.Load()) },
	}
	err = f.withinDataCap(f.cfg.Meter.WithPurpose(r.Context(), meter.Packages), nil, meter.Packages, cost, func(ctx context.Context) error {
		body := outbound.NewReader(ctx, 0, file.Size, func(ctx context.Context, at int64) (*http.Response, error) {
			for {
				resp, err := f.openInRepository(ctx, from, file.URL, at)
				if _, unreached := errors.AsType[*url.Error](err); !unreached || !f.reach.waitIfLinkLost(ctx, d) {
					return resp, err
				}
			}
		})
		defer body.Close() //nolint:errcheck // it has nothing to lose
		body.Received = func(n int64) { received.Add(n) }
		_, err := io.Copy(w, body)
		return err
	})
	if err != nil {
		w.Header().Set(local.TrailerError, secreturl.Redact(err.Error()))
		code := local.RefusalCode(err)
		if answered := api.CodeOf(err); answered == api.CodeDenied || answered == api.CodeNotFound {
			code = answered
		} else if errors.Is(err, outbound.ErrShort) {
			code = api.CodeNotFound
		}
		w.Header().Set(local.TrailerCode, string(code))
		return
	}
	f.cfg.Meter.Got(file.Size)
	f.usage.countUpstream(meter.Packages, file.Size)
}

// openInRepository requests a file from a repository, starting at the byte offset at. It sends the repository's credentials.
func (f *Fetcher) openInRepository(ctx context.Context, from repomd.Address, file string, at int64) (*http.Response, error) {
	req, err := from.Request(ctx, file)
	if err != nil {
		return nil, err
	}
	return f.openAt(req, at, from.String())
}

// openAt sends the request for a file, starting at the byte offset at. It turns a refusal into an *api.Error, which names server.
func (f *Fetcher) openAt(req *http.Request, at int64, server string) (*http.Response, error) {
	outbound.SetRange(req, at)
	resp, err := f.origins.Do(req) //nolint:gosec // only root and the agent's user can name an address, on the local socket
	if err != nil || resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPartialContent {
		return resp, err
	}
	_ = resp.Body.Close()
	code := api.CodeUnavailable
	if sources.Lacks(resp.StatusCode) {
		code = api.CodeNotFound
	} else if sources.Refuses(resp.StatusCode) {
		code = api.CodeDenied
	}
	return nil, api.Errorf(code, "%s answers %s", server, resp.Status)
}
