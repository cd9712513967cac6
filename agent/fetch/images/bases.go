package images

import (
	"maps"
	"slices"
	"strings"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/containers/registry"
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

// images returns the layers of the images in the repository of o, the last image first, and of those in the other
// repositories of its registry.
func (m *memory) images(o api.ImageObject) (own, others [][]api.Content) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.state.Images)) {
		repository, ok := strings.CutPrefix(name, o.Registry+"/")
		if !ok {
			continue
		}
		for _, layers := range m.state.Images[name] {
			var image []api.Content
			for _, l := range layers {
				blob := o
				blob.Repository, blob.Kind, blob.Reference = repository, api.ImageBlobs, "sha256:"+l.SHA256
				image = append(image, api.Content{SHA256: l.SHA256, Size: l.Size, Origins: []string{blob.URL()}})
			}
			if repository == o.Repository {
				own = append(own, image)
			} else {
				others = append(others, image)
			}
		}
	}
	return own, others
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

// withBase adds to a layer the earlier one from which the mesh may rebuild it.
func (h *Handler) withBase(file fetch.File, o api.ImageObject) fetch.File {
	if o.Kind != api.ImageBlobs {
		return file
	}
	own, _ := h.memory.images(o)
	return file.WithBase(h.baseOf(o), own)
}

// baseOf returns the layer that o replaces, or zero. If the mirror has none of those that it may replace, it returns
// one of them all the same, so that the mirror says why it fetches the whole layer.
func (h *Handler) baseOf(o api.ImageObject) (missing api.Content) {
	own, others := h.memory.images(o)
	for _, image := range own {
		i := slices.IndexFunc(image, func(c api.Content) bool { return c.SHA256 == o.SHA256() })
		if i < 0 {
			continue
		}
		for _, base := range registry.BasesOf(image, i, own, others) {
			if missing = base; h.cfg.Mirror.Has(base) {
				return base
			}
		}
	}
	return missing
}
