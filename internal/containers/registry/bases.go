package registry

import (
	"cmp"
	"math"
	"slices"

	"redflag/api"
)

const (
	// mostRatio is how many times as large or as small as a layer its base may be.
	mostRatio = 4
	// perPosition weighs the distance of two layers in their images against the logarithm of the ratio of their sizes.
	perPosition = 0.05
	// mostForeign is the largest distance to a layer of another repository whose image shares none. Each try costs a node a
	// second for each MB.
	mostForeign = 0.05
)

// BasesOf returns the layers that layer i of an image may have replaced, the most likely first: one for each earlier
// image of its own repository that has any. If none has, the image may have been renamed, and those of the registry's
// other repositories count, first the ones that share most layers with it.
func BasesOf(image []api.Content, i int, own, others [][]api.Content) []api.Content {
	var found []likeness
	for _, earlier := range own {
		found = append(found, likest(image, i, earlier)...)
	}
	if len(found) == 0 {
		for _, earlier := range others {
			found = append(found, likest(image, i, earlier)...)
		}
		found = slices.DeleteFunc(found, func(l likeness) bool { return l.shared == 0 && l.distance > mostForeign })
		slices.SortFunc(found, func(a, b likeness) int {
			return cmp.Or(b.shared-a.shared, cmp.Compare(a.distance, b.distance), cmp.Compare(a.layer.SHA256, b.layer.SHA256))
		})
	}
	var bases []api.Content
	for _, l := range found {
		bases = append(bases, l.layer)
	}
	return bases
}

// likeness says how much a layer of an earlier image resembles a new one.
type likeness struct {
	layer    api.Content
	distance float64
	shared   int // layers that both images have
}

// likest returns at most one layer of an earlier image: one that the image lacks, with a size and a position like
// those of layer i.
func likest(image []api.Content, i int, earlier []api.Content) []likeness {
	best := likeness{distance: math.Inf(1)}
	for at, old := range earlier {
		ratio := math.Abs(math.Log(float64(old.Size) / float64(image[i].Size)))
		switch distance := ratio + perPosition*math.Abs(float64(at-i)); {
		case old.SHA256 == image[i].SHA256:
			return nil
		case slices.ContainsFunc(image, func(l api.Content) bool { return l.SHA256 == old.SHA256 }):
			best.shared++
		case ratio <= math.Log(mostRatio) && distance < best.distance:
			best.layer, best.distance = old, distance
		}
	}
	if best.layer.SHA256 == "" {
		return nil
	}
	return []likeness{best}
}

// Layers returns the blobs among the parts of a manifest.
func Layers(parts []Part) (layers []api.Content) {
	for _, p := range parts {
		if p.Object.Kind == api.ImageBlobs && p.Object.SHA256() != "" {
			layers = append(layers, p.Content())
		}
	}
	return layers
}
