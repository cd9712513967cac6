package images

import (
	"maps"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/containers/registry"
)

const (
	// Images of published versions may take up 1/quotaShare of a node's mirror. The rest
	// is for packages and for other images.
	quotaShare = 2
	// archInterval is how long the architectures of the region's machines are remembered.
	archInterval = time.Minute
)

// plan has the parts of the images that are kept.
type plan struct {
	parts  map[api.ImageObject]part
	pinned map[string]bool // by SHA-256
	// layers has those of each image, the most important first, by its repository and platform.
	layers map[string][][]api.Content
	// leftOut is the number of images that do not fit.
	leftOut int
}

// part is a manifest or a blob. The size of an image's first manifest is 0 until this node has it.
type part struct {
	registry.Part
	of    version // the most important one that runs the image
	local bool    // this node has the part or must fetch it; if false, another node of the region must
}

// planner makes plans from the replicated state and the manifests on this node. It sends no
// requests, and is not safe for concurrent use.
type planner struct {
	cfg       Config
	signed    catalog
	manifests map[api.ImageObject]manifest
	regions   []string // that this node serves
	archs     []string
	archsAt   time.Time
	leftOut   int // number of images that did not fit into the last plan
}

type manifest struct {
	size  int64
	parts []registry.Part
}

// next returns the current plan. The plan grows as manifests arrive, because they name further parts.
func (p *planner) next() plan {
	out := plan{parts: map[api.ImageObject]part{}, pinned: map[string]bool{}, layers: map[string][][]api.Content{}}
	room := p.cfg.Replica.Settings().Bytes(api.SettingNodeMirror) / quotaShare
	if regions := p.cfg.Nodes.ServedRegions(); !slices.Equal(regions, p.regions) {
		p.regions = regions
		p.archsAt = time.Time{}
	}
	read, leftOut := map[api.ImageObject]manifest{}, 0
	for _, image := range p.images() {
		if !p.cfg.Mirror.Allows(image.Registry) {
			continue
		}
		parts := p.partsOf(image, read)
		if !out.add(parts, &room) {
			leftOut++
			continue
		}
		for _, one := range parts {
			if layers := registry.Layers(read[one.Object].parts); len(layers) > 0 && one.Attests == "" {
				key := image.Registry + "/" + image.Repository
				if one.Platform != nil {
					key += " " + one.Platform.String()
				}
				out.layers[key] = append(out.layers[key], layers)
			}
		}
	}
	if leftOut > p.leftOut {
		p.cfg.Logger.Warn("images of published versions are not kept: raise the quota", "images", leftOut, "setting", api.SettingNodeMirror)
	}
	p.manifests, p.leftOut, out.leftOut = read, leftOut, leftOut
	return out
}

// add adds an image if it fits into room, and subtracts its size from room. Parts that it shares
// with other images count once.
func (p plan) add(image []part, room *int64) bool {
	left := *room
	for _, one := range image {
		if one.local && !p.pinned[one.Object.SHA256()] {
			if left -= one.Size; left < 0 {
				return false
			}
		}
	}
	for _, one := range image {
		if first, shared := p.parts[one.Object]; shared {
			one.of = first.of
		}
		p.parts[one.Object] = one
		p.pinned[one.Object.SHA256()] = true
	}
	*room = left
	return true
}

// partsOf returns the known parts of an image that machines of this region can run or have
// pulled. It stores the image's manifests in the map read.
func (p *planner) partsOf(image signedImage, read map[api.ImageObject]manifest) []part {
	parts := []part{{Part: registry.Part{Object: image.ImageObject}, of: image.of, local: true}}
	for i := 0; i < len(parts) && len(parts) <= registry.MaxParts; i++ {
		m, ok := p.manifest(parts[i].Part)
		if !ok {
			continue
		}
		read[parts[i].Object], parts[i].Size = m, m.size
		for _, named := range registry.Select(m.parts, p.wants) {
			if c := named.Content(); c.SHA256 != "" && c.Size > 0 { // the mesh does not carry others
				parts = append(parts, part{named, image.of, p.cfg.Mirror.Complete(c) || named.Object.Kind == api.ImageManifests || p.cfg.Mirror.Responsible(c)})
			}
		}
	}
	return parts
}

// wants reports whether machines of this region can run a part, or have pulled it.
func (p *planner) wants(named registry.Part) bool {
	return named.Platform == nil || slices.ContainsFunc(p.architectures(), named.RunsOn) || p.cfg.Mirror.Complete(named.Content())
}

// manifest reads a part if it is a manifest that this node has.
func (p *planner) manifest(of registry.Part) (manifest, bool) {
	if m, ok := p.manifests[of.Object]; ok || of.Object.Kind != api.ImageManifests || !p.cfg.Mirror.Complete(of.Content()) {
		return m, ok
	}
	file, err := p.cfg.Mirror.Content(of.Content())
	if err != nil {
		return manifest{}, false
	}
	defer file.Close()
	text, err := registry.ReadManifest(of.Object, file)
	if err != nil {
		return manifest{}, false
	}
	parsed, _ := registry.ParseManifest(of.Object, text) // a manifest in an unknown format has no parts
	return manifest{int64(len(text)), parsed.Parts}, true
}

// architectures returns the architectures of the machines that this node serves.
func (p *planner) architectures() []string {
	if time.Since(p.archsAt) > archInterval {
		found := map[string]bool{}
		p.cfg.Replica.State().EachAgent(func(a *api.Agent) {
			if slices.Contains(p.regions, a.Region) && a.RevokedAt.IsZero() {
				found[a.Labels[api.LabelArch]] = true
			}
		})
		p.archs, p.archsAt = slices.Collect(maps.Keys(found)), time.Now()
	}
	return p.archs
}
