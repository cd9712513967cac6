package images

import (
	"slices"

	"redflag/api"
	"redflag/internal/containers/registry"
)

// Layers returns the blobs of an image for an architecture, or nil if this node lacks the manifests. It sends no requests.
func (k *Keeper) Layers(image api.ImageObject, arch string) []api.Content {
	reader := planner{cfg: k.cfg}
	m, _ := reader.manifest(registry.Part{Object: image})
	if i := slices.IndexFunc(m.parts, func(p registry.Part) bool { return p.RunsOn(arch) }); i >= 0 {
		m, _ = reader.manifest(m.parts[i])
	}
	return registry.Layers(m.parts)
}
