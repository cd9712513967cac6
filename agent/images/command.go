package images

import (
	"context"
	"net/http"
	"os"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/meter"
	"redflag/internal/registry"
)

// forCommand returns the context in which the mesh gets an object. Engines do not say for whom they pull, so
// each object counts as that of a command while one needs images. size is 0 if it is not known.
func (h *Handler) forCommand(ctx context.Context, o api.ImageObject, size int64) context.Context {
	return h.cfg.Mirror.ForCommand(ctx, meter.Images, &fetch.Origin{
		Content:   api.Content{SHA256: o.SHA256(), Size: size, Origins: []string{o.URL()}},
		Open:      func(ctx context.Context, at int64) (*http.Response, error) { return h.registries.Get(ctx, o, at, -1) },
		Private:   h.registries.HasLogin(o) || registry.HasClientCert("/", o.Registry),
		Authorize: func(ctx context.Context) context.Context { return h.authorized(ctx, o) },
	})
}

// Serves reports whether the registry for the machine's engines is turned on.
func (h *Handler) Serves() bool {
	_, err := os.Stat(AddressFile(h.cfg.DataDir))
	return err == nil
}
