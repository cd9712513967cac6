package images

import (
	"context"
	"slices"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/internal/net/meter"
)

// Afford returns an error if the site's allowance has no room for images that an engine is about to pull. They
// have the format of api.PinnedImage. One that cannot be looked up is left to the engine.
func (h *Handler) Afford(ctx context.Context, pinned []string) error {
	var all []registry.Part
	for _, name := range pinned {
		if image, err := api.PinnedImage(name); err == nil {
			blobs, _, _ := h.authorize(ctx, image).blobs(ctx, image)
			all = append(all, blobs...)
		}
	}
	return h.afford(ctx, slices.DeleteFunc(all, func(b registry.Part) bool {
		known, _ := h.memory.part(b.Object.URL())
		return known.Granted // the engine has probably kept it
	}))
}

func (h *Handler) afford(ctx context.Context, blobs []registry.Part) error {
	var files []fetch.Needed
	for _, b := range blobs {
		c := b.Content()
		if !slices.ContainsFunc(files, func(f fetch.Needed) bool { return f.SHA256 == c.SHA256 }) {
			describe := func(ctx context.Context) fetch.File {
				return h.withBase(fetch.File{Content: c, Token: h.authorize(ctx, b.Object).token}, b.Object)
			}
			files = append(files, fetch.Needed{Content: c, Describe: describe})
		}
	}
	return h.cfg.Mirror.Afford(ctx, meter.Images, files)
}
