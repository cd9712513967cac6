package images

import (
	"context"
	"net/http"
	"os"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/containers/registry"
)

// fileOf describes an object for the mesh, with its registry as the origin. size is 0 if it is not known.
func (h access) fileOf(o api.ImageObject, size int64) fetch.File {
	content := api.Content{SHA256: o.SHA256(), Size: size, Origins: []string{o.URL()}}
	return fetch.File{Content: content, Token: h.token, Origin: &fetch.Origin{
		Content:  content,
		Open:     func(ctx context.Context, at int64) (*http.Response, error) { return h.registries.Get(ctx, o, at, -1) },
		Private:  h.registries.HasLogin(o) || registry.HasClientCert("/", o.Registry),
		NewToken: func(ctx context.Context) string { return h.authorize(ctx, o).token },
	}}
}

// Serves reports whether the registry for the machine's engines is turned on.
func (h *Handler) Serves() bool {
	_, err := os.Stat(AddressFile(h.cfg.DataDir))
	return err == nil
}
