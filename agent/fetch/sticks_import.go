package fetch

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"redflag/agent/fetch/imported"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// addLocalRoutes adds the local routes with which the machine's administrator imports files from a USB stick.
func (s *sticks) addLocalRoutes(mux *http.ServeMux) {
	withContent := func(handle func(*http.Request, api.Content) (any, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			size, _ := strconv.ParseInt(r.URL.Query().Get(local.ParamSize), 10, 64) // the store refuses 0
			out, err := handle(r, api.Content{SHA256: r.PathValue("sha256"), Size: size})
			writeJSON(w, out, err)
		}
	}
	mux.HandleFunc("POST "+local.PathImports+"/{sha256}", withContent(func(_ *http.Request, c api.Content) (any, error) { return s.imported.Renew(c), nil }))
	mux.HandleFunc("PUT "+local.PathImports+"/{sha256}", withContent(s.importFile))
	mux.HandleFunc("POST "+local.PathImports, jsonHandler(s.endImport))
}

// importFile stores one file from a USB stick. The file is the body of the request. It is refused unless the disk has room for
// two copies.
func (s *sticks) importFile(r *http.Request, c api.Content) (any, error) {
	free := s.cache.free()
	if c.Size <= free/2 { // the machine makes a second copy of the file for the install
		switch err := s.imported.Add(c, r.Body); {
		case imported.IsDamage(err):
			return nil, api.Errorf(api.CodeInvalid, "it is damaged or cut short")
		case !durable.IsFull(err):
			return struct{}{}, err
		}
	}
	return nil, api.Errorf(api.CodeTooLarge, "it has %s and needs twice that, but the agent has %s of disk left", api.Bytes(c.Size), api.Bytes(max(free, 0)))
}

// maintain tells the neighbours if this machine has imported files, and then removes expired ones once a day until ctx ends.
func (s *sticks) maintain(ctx context.Context) {
	if !s.imported.Empty() {
		s.announce(ctx)
	}
	for range backoff.NowAndEvery(ctx, 24*time.Hour) {
		if err := s.imported.Expire(time.Now()); err != nil {
			s.log.Warn("old imported files not removed", telemetry.KeyError, err)
		}
	}
}
