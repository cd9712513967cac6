package api

import (
	"slices"
	"strings"
)

// Release names the release of the operating system, such as "debian 12", "ubuntu 24.04" or "rhel 9". Ordinary updates
// do not change it, so a rolling distribution has no number. It is empty if the system is not known.
//
// Signed patch sets and the replicated state depend on these names, so they must never change.
func (f OSFacts) Release() string {
	major, minor, _ := strings.Cut(f.Version, ".")
	rolling := major == "" || len(major) >= len("20060102")
	switch {
	case f.ID == "" || rolling:
		return f.ID
	case minor != "" && minorIsRelease(f.ID):
		return f.ID + " " + f.Version
	}
	return f.ID + " " + major
}

// minorIsRelease reports whether each minor version of a distribution has its own package sources.
func minorIsRelease(id string) bool {
	return slices.Contains([]string{"ubuntu", "pop", "openEuler", "sl-micro"}, id) || strings.HasPrefix(id, "sle") || strings.HasPrefix(id, "opensuse-leap")
}

// AppliesTo reports whether a machine may use the index. release is its OSFacts.Release.
func (i *FrozenIndex) AppliesTo(release string) bool {
	return len(i.Releases) == 0 || slices.Contains(i.Releases, release)
}
