// Package kernelname reads the names of Linux kernels: the release that uname -r prints, and the names of the Debian
// packages that have a release in them.
//
// It must never look at a machine: agents and nodes have to read a name alike.
package kernelname

import (
	"regexp"
	"strings"

	"redflag/internal/distro/sources/pkgversion"
)

// Release is the release of a kernel, such as 6.12.90+deb13.1-cloud-amd64.
type Release struct {
	// Version is Linux's version with the distribution's addition: 6.12.90+deb13.1. All flavours of a build share it.
	Version string
	// Flavour is the rest: cloud-amd64. A kernel replaces only those of the same flavour.
	Flavour string

	rpm bool
}

var (
	// rpmRelease matches 5.14.0-503.14.1.el9_5.x86_64, and the same with a variant such as +debug.
	rpmRelease = regexp.MustCompile(`^(.+)\.((?:x86_64(?:_v\d)?|aarch64|ppc64le|s390x|i686|armv7hl|riscv64)(?:\+[\w-]+)?)$`)
	// rpmFamily matches the kernels that are installed beside the distribution's own, without a variant.
	rpmFamily = regexp.MustCompile(`uek|elrepo|\.rt`)
	// buildPart matches the parts between the upstream version and the flavour: 40 in 6.1.0-40-amd64,
	// rpi7 in 6.1.0-rpi7-rpi-v8, 2 and bpo12 in 6.14.8-2-bpo12-pve, 150600.23.25 in 6.4.0-150600.23.25-default.
	buildPart = regexp.MustCompile(`^(\d+([.+~].*)?|(rc|rpi|bpo)\d+|trunk)$`)
	// tildes marks what the version of the package has after a tilde: it sorts before the same version without.
	tildes = strings.NewReplacer("-rc", "~rc", "-bpo", "~bpo", "+bpo", "~bpo")
)

// Parse reads a release.
func Parse(release string) Release {
	if m := rpmRelease.FindStringSubmatch(release); m != nil {
		return Release{Version: m[1], Flavour: rpmFamily.FindString(m[1]) + m[2], rpm: true}
	}
	parts := strings.Split(release, "-")
	n := 1
	for n < len(parts) && buildPart.MatchString(parts[n]) && parts[n] != "686" { // 686 and 686-pae are flavours
		n++
	}
	return Release{Version: strings.Join(parts[:n], "-"), Flavour: strings.Join(parts[n:], "-")}
}

// Older reports whether r has an earlier version than another release.
func (r Release) Older(than Release) bool {
	if r.rpm {
		return pkgversion.RPM(r.Version, than.Version)
	}
	return pkgversion.Debian(tildes.Replace(r.Version), tildes.Replace(than.Version))
}

var (
	// withRelease splits the name of a package before a release. Metapackages such as proxmox-kernel-6.8 have only two numbers.
	withRelease = regexp.MustCompile(`^(.*?)-(\d+\.\d+\.\d+.*)$`)
	kernelPart  = regexp.MustCompile(`^linux-|(kernel|modules|headers)$`)
	image       = regexp.MustCompile(`^(linux-image|\w+-kernel)-`)
	signature   = strings.NewReplacer("-unsigned", "", "-signed", "")
)

// Split returns what precedes the release in the name of a Debian package, and the release. Both are empty if it has none.
func Split(name string) (prefix string, release Release) {
	m := withRelease.FindStringSubmatch(name)
	if m == nil {
		return "", Release{}
	}
	return m[1], Parse(m[2])
}

// VersionOf returns the version of the kernel to which a Debian package belongs, or "".
func VersionOf(name string) string {
	prefix, release := Split(name)
	if !kernelPart.MatchString(prefix) {
		return ""
	}
	return release.Version
}

// IsImage reports whether a Debian package is named like the image of a kernel, or like a metapackage that stands for one.
func IsImage(name string) bool { return image.MatchString(name) }

// WithoutSignature removes from the name of a Debian package whether its kernel is signed, which is no part of the release.
func WithoutSignature(name string) string { return signature.Replace(name) }
