package pkgbase

import (
	"regexp"
	"slices"
	"strings"

	"redflag/internal/sources/pkgversion"
)

// release matches the version in the names of Debian packages of which machines have several, such as kernels.
var release = regexp.MustCompile(`-[0-9]+\.[0-9]+\.[0-9]+(-[0-9]+|\+deb[0-9]+(\+[0-9]+)?)?`)

// Family returns what the packages have in common that can be the base of each other, such as successive kernels.
func (p Package) Family() Package {
	p.Name, p.Version = release.ReplaceAllString(p.Name, "-*"), ""
	return p
}

// Older reports whether p has an earlier version than another package of its family.
func (p Package) Older(than Package) bool {
	if p.RPM {
		return pkgversion.RPM(p.Version, than.Version)
	}
	return pkgversion.Debian(p.Version, than.Version)
}

// NewestFirst orders the packages of a family by their versions.
func NewestFirst(a, b Package) int {
	switch {
	case b.Older(a):
		return -1
	case a.Older(b):
		return 1
	}
	return strings.Compare(b.Name, a.Name)
}

// BaseAmong returns the installed package from which a machine would rebuild p, if it has one. A package that is
// installed again is being repaired, and so is not its own base.
func (p Package) BaseAmong(installed []Package) (Package, bool) {
	family := p.Family()
	earlier := slices.DeleteFunc(slices.Clone(installed), func(o Package) bool { return o == p || o.Family() != family })
	if len(earlier) == 0 {
		return Package{}, false
	}
	return slices.MinFunc(earlier, NewestFirst), true
}
