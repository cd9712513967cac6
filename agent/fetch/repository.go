package fetch

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"

	"redflag/agent/link"
	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/meter"
	"redflag/internal/outbound"
	"redflag/internal/secreturl"
	"redflag/internal/sources"
	"redflag/internal/sources/repomd"
)

// fromRepository passes a file from the machine's own repository to a local program. The mirror does not keep
// it: the repository has granted it to this machine, and not to its neighbours.
func (m *Mirror) fromRepository(w http.ResponseWriter, r *http.Request) {
	var f local.RepositoryFile
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&f)
	from, ok := repomd.ParseAddress(f.BaseURL)
	if err != nil || !ok || f.Size <= 0 {
		answer(w, nil, api.Errorf(api.CodeInvalid, "the request names no file of a repository")) // err may quote the secret
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice a caller that has gone
	w.Header().Set("Trailer", local.TrailerError+", "+local.TrailerCode)
	var received atomic.Int64
	d := link.Download{
		Name:     m.cfg.ID + " " + f.URL, // the site pays for each machine
		Priority: m.priority(meter.Packages), Missing: func() int64 { return max(0, f.Size-received.Load()) },
	}
	err = m.withTicket(m.cfg.Meter.WithPurpose(r.Context(), meter.Packages), meter.Packages, d, func(ctx context.Context) error {
		body := outbound.NewReader(ctx, 0, f.Size, func(ctx context.Context, at int64) (*http.Response, error) {
			for {
				resp, err := m.openInRepository(ctx, from, f.URL, at)
				if _, unreached := errors.AsType[*url.Error](err); !unreached || !m.outlastOutage(ctx) {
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
	m.cfg.Meter.Got(f.Size)
	m.fromRepositories.Add(f.Size)
}

func (m *Mirror) openInRepository(ctx context.Context, from repomd.Address, file string, at int64) (*http.Response, error) {
	req, err := from.Request(ctx, file)
	if err != nil {
		return nil, err
	}
	return m.openAt(req, at, from.String())
}

// openAt sends the request for a file from an offset on. server names its receiver in errors.
func (m *Mirror) openAt(req *http.Request, at int64, server string) (*http.Response, error) {
	outbound.SetRange(req, at)
	resp, err := m.origins.Do(req)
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
