package patchset

import (
	"slices"

	"redflag/api"
)

// Excludes reports whether a change would bring a version to the machine that is excluded on it.
func (j *Job) Excludes(c api.PackageChange) bool {
	return c.Version != "" && c.Version != c.Installed && j.Excluded.Has(c.Name, c.Version)
}

// ExcludedOf returns the changes for which Excludes returns true.
func (j *Job) ExcludedOf(changes []api.PackageChange) []api.PackageChange {
	return slices.DeleteFunc(slices.Clone(changes), func(c api.PackageChange) bool { return !j.Excludes(c) })
}

// KeepExcluded notes an update that the machine would install, but for an exclusion.
func (p *Plan) KeepExcluded(c api.PackageChange) {
	p.KeepBack(c, api.KeptExcluded, "excluded: redflag patches exclude says why")
}
