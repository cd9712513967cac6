package deltas

import (
	"cmp"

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

// FormSizes has the sizes of the deltas for one step in bytes, by the form that machines request.
type FormSizes map[deltaproto.Form]int64

// Add keeps the larger size for each form.
func (s FormSizes) Add(other FormSizes) {
	for form, size := range other {
		s[form] = max(s[form], size)
	}
}

// Of returns the size for a form, or 0 if there is no delta. For a form that is not made yet it returns the size of a
// lighter one, or else the largest.
func (s FormSizes) Of(form deltaproto.Form) int64 {
	var largest int64
	for _, size := range s {
		largest = max(largest, size)
	}
	return cmp.Or(s[form], s[form.Lighter()], largest)
}

// Sizes returns the sizes of the deltas that this node has made for each step. It makes none.
func (d *Deltas) Sizes(steps []Step) []FormSizes {
	packages := d.madeAhead()
	sizes := make([]FormSizes, len(steps))
	for i, s := range steps {
		if s.Layer == "" {
			sizes[i] = packages[s]
		} else if a, ok := d.known(&deltaproto.Request{Result: api.Content{SHA256: s.Result}, Base: api.Content{SHA256: s.Layer}, Version: rebuild.Version}); ok && a.Outcome == deltaproto.Ready {
			sizes[i] = FormSizes{deltaproto.Quick: a.Delta.Size}
		}
	}
	return sizes
}

// madeAhead returns the sizes of the deltas for patch sets. A step without a version has the largest to its result.
func (d *Deltas) madeAhead() map[Step]FormSizes {
	d.ahead.mu.Lock()
	defer d.ahead.mu.Unlock()
	sizes := map[Step]FormSizes{}
	for p, o := range d.ahead.pairs {
		if !isForAll(o.Answer) {
			continue
		}
		for _, step := range []Step{{Result: p.result, Version: p.base.Version}, {Result: p.result}} {
			if sizes[step] == nil {
				sizes[step] = FormSizes{}
			}
			sizes[step].Add(FormSizes{p.form: o.Delta.Size})
		}
	}
	return sizes
}
