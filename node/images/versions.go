package images

import (
	"maps"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/trust"
)

// catalog has the images that operators have signed.
type catalog struct {
	metadata map[string]int64               // the versions of the files that the catalog was read from
	images   map[string]map[string][]string // by artifact and version
}

// version is a version of an artifact.
type version struct{ artifact, name string }

// signedImage is an image that a version runs.
type signedImage struct {
	api.ImageObject
	of version
}

// images returns the images to keep, the most important first.
func (p *planner) images() []signedImage {
	if now := p.cfg.Replica.State().TrustVersions(); !maps.Equal(now, p.signed.metadata) {
		p.signed = catalog{metadata: now, images: map[string]map[string][]string{}}
		for _, role := range append(p.cfg.Metadata.Delegated(), state.RoleTargets) {
			file, _ := p.cfg.Metadata.Current(role)
			for _, target := range state.SignedVersions(file) {
				p.signed.add(target)
			}
		}
	}
	return p.signed.needed(p.cfg.Replica.State().AssignedVersions)
}

func (c *catalog) add(target api.TargetCustom) {
	if target.Install == nil || len(target.Install.Images) == 0 {
		return
	}
	if c.images[target.Name] == nil {
		c.images[target.Name] = map[string][]string{}
	}
	c.images[target.Name][target.Version] = target.Install.Images
}

// needed returns the images of each artifact's newest and assigned versions. Every artifact's first version
// comes before any artifact's second version, so the oldest versions are dropped if space is short.
func (c *catalog) needed(assigned func(artifact string) []string) []signedImage {
	var byRank [][]signedImage
	for _, artifact := range slices.Sorted(maps.Keys(c.images)) {
		newest := slices.MaxFunc(slices.Collect(maps.Keys(c.images[artifact])), func(a, b string) int {
			order, _ := trust.CompareVersions(a, b) // signed versions are valid
			return order
		})
		versions := assigned(artifact)
		if !slices.Contains(versions, newest) { // the version that machines run now stays first
			versions = slices.Insert(versions, min(1, len(versions)), newest)
		}
		for rank, name := range versions {
			if rank == len(byRank) {
				byRank = append(byRank, nil)
			}
			for _, image := range c.images[artifact][name] {
				if o, err := api.PinnedImage(image); err == nil {
					byRank[rank] = append(byRank[rank], signedImage{o, version{artifact, name}})
				}
			}
		}
	}
	return slices.Concat(byRank...)
}
