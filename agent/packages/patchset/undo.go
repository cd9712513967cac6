package patchset

import (
	"regexp"

	"redflag/api"
)

// Undo is a change that a rollback makes. Installed is the version that the patch set has left, and Version the one
// before it. Either is empty for a package that is not installed.
type Undo struct {
	api.PackageChange

	// Manual says that the package was marked as installed on request, and not as a dependency. For an added
	// package it is the mark that the set has left.
	Manual bool `json:"manual,omitempty"`
}

// Inverse returns the Undo of a change.
func Inverse(c api.PackageChange) Undo {
	return Undo{PackageChange: api.PackageChange{Name: c.Name, Arch: c.Arch, Installed: c.Version, Version: c.Installed}}
}

// Unfinished reports whether the package has its previous version already, and dpkg has yet to finish it.
func (u Undo) Unfinished() bool { return u.Installed == u.Version }

var (
	kernelPart  = regexp.MustCompile(`(?:^linux-.*?|kernel|modules|headers)-(\d+\.\d+\.\d+(?:-\d+)?)`)
	kernelImage = regexp.MustCompile(`^(linux-image|\w+-kernel)-`)
)

// KernelOf returns the kernel release in the name of a Debian package, or "". The release lacks the flavour, because
// flavours share packages.
func KernelOf(name string) string {
	if m := kernelPart.FindStringSubmatch(name); m != nil {
		return m[1]
	}
	return ""
}

// IsKernelImage reports whether a Debian package is named like the image of a kernel.
func IsKernelImage(name string) bool { return kernelImage.MatchString(name) }
