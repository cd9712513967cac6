package deltas

import (
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

// Step leads from what a machine has to a layer or a package.
type Step struct {
	Result string `json:"result"` // SHA-256
	// Layer is the SHA-256 of the earlier layer, and Version the installed version of the package. Both are empty for a
	// package with a new name, such as a kernel.
	Layer   string `json:"layer,omitempty"`
	Version string `json:"version,omitempty"`
}

// Sizes returns the size of the delta that this node has made for each step, or 0. It makes none.
func (d *Deltas) Sizes(steps []Step) []int64 {
	packages, sizes := d.madeAhead(), make([]int64, len(steps))
	for i, s := range steps {
		if s.Layer == "" {
			sizes[i] = packages[s]
		} else if a, ok := d.known(&deltaproto.Request{Result: api.Content{SHA256: s.Result}, Base: api.Content{SHA256: s.Layer}, Version: rebuild.Version}); ok && a.Outcome == deltaproto.Ready {
			sizes[i] = a.Delta.Size
		}
	}
	return sizes
}

// madeAhead returns the sizes of the deltas for patch sets. A step without a version has the largest to its result.
func (d *Deltas) madeAhead() map[Step]int64 {
	d.ahead.mu.Lock()
	defer d.ahead.mu.Unlock()
	sizes := map[Step]int64{}
	for p, o := range d.ahead.pairs {
		if o.Outcome == deltaproto.Ready {
			sizes[Step{Result: p.result, Version: p.base.Version}] = o.Delta.Size
			sizes[Step{Result: p.result}] = max(sizes[Step{Result: p.result}], o.Delta.Size)
		}
	}
	return sizes
}
