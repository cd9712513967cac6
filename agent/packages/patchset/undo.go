package patchset

import "redflag/api"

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
