package registry

import (
	"math"
	"slices"

	"redflag/api"
)

const (
	// mostRatio is how many times as large or as small as a layer its base may be.
	mostRatio = 4
	// perPosition weighs the distance of two layers in their images against the logarithm of the ratio of their sizes.
	perPosition = 0.05
)

// BaseOf returns the layer of an earlier image that layer i of an image has most likely replaced: one that the
// image lacks, with a similar size and position.
func BaseOf(image []api.Content, i int, earlier []api.Content) (base api.Content, ok bool) {
	in := func(layers []api.Content, c api.Content) bool {
		return slices.ContainsFunc(layers, func(l api.Content) bool { return l.SHA256 == c.SHA256 })
	}
	if in(earlier, image[i]) {
		return base, false
	}
	best := math.Inf(1)
	for at, old := range earlier {
		ratio := math.Abs(math.Log(float64(old.Size) / float64(image[i].Size)))
		if cost := ratio + perPosition*math.Abs(float64(at-i)); ratio <= math.Log(mostRatio) && cost < best && !in(image, old) {
			base, ok, best = old, true, cost
		}
	}
	return base, ok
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
