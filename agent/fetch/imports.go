package fetch

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"redflag/agent/imported"
	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
)

// importRoutes adds the local routes with which the machine's administrator imports a stick.
func (m *Mirror) importRoutes(mux *http.ServeMux) {
	withContent := func(f func(*http.Request, api.Content) (any, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			size, _ := strconv.ParseInt(r.URL.Query().Get(local.ParamSize), 10, 64) // the store refuses 0
			out, err := f(r, api.Content{SHA256: r.PathValue("sha256"), Size: size})
			answer(w, out, err)
		}
	}
	mux.HandleFunc("POST "+local.PathImports+"/{sha256}", withContent(func(_ *http.Request, c api.Content) (any, error) { return m.imported.Renew(c), nil }))
	mux.HandleFunc("PUT "+local.PathImports+"/{sha256}", withContent(m.importFile))
	mux.HandleFunc("POST "+local.PathImports, withBody(m.endImport))
}

func (m *Mirror) importFile(r *http.Request, c api.Content) (any, error) {
	free := m.cfg.Free()
	if c.Size <= free/2 { // the machine copies it before it installs it
		switch err := m.imported.Add(c, r.Body); {
		case imported.IsDamage(err):
			return nil, api.Errorf(api.CodeInvalid, "it is damaged or cut short")
		case !durable.IsFull(err):
			return struct{}{}, err
		}
	}
	return nil, api.Errorf(api.CodeTooLarge, "it has %s and needs twice that, but the agent has %s of disk left", api.Bytes(c.Size), api.Bytes(max(free, 0)))
}

// keepImports tells the neighbours of the files that were imported before this start, and removes old ones until ctx ends.
func (m *Mirror) keepImports(ctx context.Context) {
	if !m.imported.Empty() {
		m.tellOfImports(ctx)
	}
	for range backoff.NowAndEvery(ctx, 24*time.Hour) {
		if err := m.imported.Expire(time.Now()); err != nil {
			m.log.Warn("old imported files not removed", telemetry.KeyError, err)
		}
	}
}
