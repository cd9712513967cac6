package view

import "redflag/api"

// Exception returns an exception or an exclusion for some of the reader's agents as the reader sees it.
func (v *View) Exception(a api.Acceptance) api.Acceptance {
	if v.Owned(a.Selector, a.From) {
		return a
	}
	a.By = v.Author(a.By)
	a.WithdrawnBy = v.Author(a.WithdrawnBy)
	a.Selector = v.Selector(a.Selector)
	a.Reason = Withheld
	return a
}
