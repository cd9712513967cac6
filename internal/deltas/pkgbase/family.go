package pkgbase

import (
	"regexp"
	"slices"
	"strings"

	"redflag/internal/distro/kernelname"
	"redflag/internal/distro/sources/pkgversion"
)

// A Debian package has a version in its name if machines can have several at once: kernels their release, and libraries
// their soname. Agents and nodes both pair packages by the rules of this file, so that a delta which is made ahead fits.

var (
	// kernelAliases replaces Proxmox's earlier names, which do not make another kernel.
	kernelAliases = strings.NewReplacer("pve-kernel-", "proxmox-kernel-", "pve-headers-", "proxmox-headers-")
	// libraryVersion matches the soname at the end with the mark of a transition, an upstream version, or that mark alone.
	libraryVersion = regexp.MustCompile(`-?\d[\d.]*(t64|v5|[a-z])?$|-?\d+(\.\d+)+|t64\b`)
)

func (p Package) isLibrary() bool { return strings.HasPrefix(p.Name, "lib") }

// Family returns what the packages have in common that can be the base of each other, such as the kernels of one flavour.
func (p Package) Family() Package {
	p.Version = ""
	switch {
	case p.RPM: // rpm installs several versions under one name
	case p.isLibrary():
		p.Name = libraryVersion.ReplaceAllString(p.Name, "")
	default:
		p.Name = withoutRelease(p.Name)
	}
	return p
}

// withoutRelease puts a star in the place of a kernel's version.
func withoutRelease(name string) string {
	prefix, release := kernelname.Split(name)
	if release.Version == "" {
		return name
	}
	rest := strings.TrimPrefix(name, prefix+"-"+release.Version)
	return kernelAliases.Replace(kernelname.WithoutSignature(prefix + "-*" + rest))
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

// Bases returns those of the installed packages from which p can be rebuilt, the best first: earlier versions from the
// newest on, and then the others from the oldest on. A package that is installed again is being repaired, and so is not
// its own base. A library that is installed under its own name is not built from another soname.
func (p Package) Bases(installed []Package) []Package {
	others := func(fits func(Package) bool) []Package {
		return slices.DeleteFunc(slices.Clone(installed), func(o Package) bool { return o == p || !fits(o) })
	}
	all := others(func(o Package) bool { return o.Name == p.Name && o.Arch == p.Arch && o.RPM == p.RPM })
	if len(all) == 0 || !p.isLibrary() {
		family := p.Family()
		all = others(func(o Package) bool { return o.Family() == family })
	}
	slices.SortFunc(all, NewestFirst)
	later := slices.IndexFunc(all, func(o Package) bool { return o.Older(p) })
	if later < 0 {
		later = len(all)
	}
	slices.Reverse(all[:later])
	return slices.Concat(all[later:], all[:later])
}

// BaseAmong returns the installed package from which a machine would rebuild p, if it has one.
func (p Package) BaseAmong(installed []Package) (Package, bool) {
	bases := p.Bases(installed)
	if len(bases) == 0 {
		return Package{}, false
	}
	return bases[0], true
}
