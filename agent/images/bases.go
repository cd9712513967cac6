package images

import (
	"context"
	"slices"

	"redflag/agent/mirror"
	"redflag/api"
	"redflag/internal/registry"
)

const (
	// maxVersions is how many images of a repository are remembered as bases of deltas. The mirror keeps the layers
	// of the last keptVersions for as long as it can: the newest may have been looked at, but not pulled.
	maxVersions  = 4
	keptVersions = 2
	// maxRepositories and maxLayers bound what is remembered of images.
	maxRepositories = 128
	maxLayers       = 128
)

// layer is a blob of an image.
type layer struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
}

func repositoryOf(o api.ImageObject) string { return o.Registry + "/" + o.Repository }

// putImage remembers the layers of the image that was requested last in a repository.
func (m *memory) putImage(o api.ImageObject, blobs []api.Content) {
	var layers []layer
	for _, c := range blobs[:min(len(blobs), maxLayers)] {
		layers = append(layers, layer{c.SHA256, c.Size})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.state.Images[repositoryOf(o)]
	if len(layers) == 0 || len(known) > 0 && slices.Equal(known[0], layers) {
		return
	}
	known = slices.Insert(slices.DeleteFunc(slices.Clone(known), func(l []layer) bool { return slices.Equal(l, layers) }), 0, layers)
	put(m.state.Images, repositoryOf(o), known[:min(len(known), maxVersions)], maxRepositories)
	m.save()
}

// images returns the layers of the images in the repository of o, the last image first.
func (m *memory) images(o api.ImageObject) (images [][]api.Content) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o.Kind = api.ImageBlobs
	for _, layers := range m.state.Images[repositoryOf(o)] {
		var image []api.Content
		for _, l := range layers {
			o.Reference = "sha256:" + l.SHA256
			image = append(image, api.Content{SHA256: l.SHA256, Size: l.Size, Origins: []string{o.URL()}})
		}
		images = append(images, image)
	}
	return images
}

// IsBase reports whether a file is a layer of the last images of a repository, which the next one probably resembles.
func (h *Handler) IsBase(sha256 string) bool {
	h.memory.mu.Lock()
	defer h.memory.mu.Unlock()
	for _, images := range h.memory.state.Images {
		for _, layers := range images[:min(len(images), keptVersions)] {
			if slices.ContainsFunc(layers, func(l layer) bool { return l.SHA256 == sha256 }) {
				return true
			}
		}
	}
	return false
}

// withBase returns a context in which the mirror may rebuild a layer from the one that it replaces.
func (h *Handler) withBase(ctx context.Context, o api.ImageObject) context.Context {
	if base, _ := h.baseOf(o); base != nil { // if it is not here, the mirror counts why it fetches the whole layer
		return mirror.WithBase(ctx, *base)
	}
	return ctx
}

// baseOf returns the layer that o replaces, or nil, and whether the mirror has it.
func (h *Handler) baseOf(o api.ImageObject) (_ *api.Content, here bool) {
	var missing *api.Content
	images := h.memory.images(o)
	for _, image := range images {
		i := slices.IndexFunc(image, func(c api.Content) bool { return c.SHA256 == o.SHA256() })
		if i < 0 {
			continue
		}
		for _, earlier := range images {
			if base, ok := registry.BaseOf(image, i, earlier); ok && h.cfg.Mirror.Has(base) {
				return &base, true
			} else if ok {
				missing = &base
			}
		}
	}
	return missing, false
}
