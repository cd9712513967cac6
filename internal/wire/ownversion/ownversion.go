// Package ownversion names and orders the versions that a machine has without a rollout: what it had before
// an install, and the agent with which it was set up.
//
// Nobody has signed these versions, so they must never permit an install.
package ownversion

import (
	"strings"

	"redflag/trust"
)

// prefix sorts before every release: after a rollback to such a version, any release may follow.
const prefix = "0.0.0-machine."

// beforeSet is followed by the version of a patch set.
const beforeSet = "before."

// Adopted returns the version under which an agent keeps what the machine had before an install.
func Adopted(version string) string {
	return prefix + strings.Map(func(r rune) rune {
		if r == '.' || (r >= '0' && r <= '9') || (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') {
			return r
		}
		return '-'
	}, version)
}

// IsAdopted reports whether a version is a result of Adopted or Before.
func IsAdopted(version string) bool { return strings.HasPrefix(version, prefix) }

// Before returns the version under which an agent keeps the state before a patch set.
func Before(set string) string { return Adopted(beforeSet + set) }

// SetAfter returns the patch set that a result of Before names. ok is false for any other version.
func SetAfter(version string) (set string, ok bool) {
	return strings.CutPrefix(version, prefix+beforeSet)
}

// Text returns a version for people, to whom the results of Adopted and Before mean nothing.
func Text(version string) string {
	if set, ok := SetAfter(version); ok {
		return "the state before " + set
	}
	if IsAdopted(version) {
		return "the state before the install"
	}
	return version
}

// AgentNumber returns the version that an agent prints, or "0" if that has no order. An agent
// may print a commit, which may begin with any number.
func AgentNumber(printed string) string {
	if trust.CheckVersion(printed) != nil || !strings.Contains(printed, ".") {
		return "0"
	}
	return printed
}

// AgentAtLeast reports whether an agent prints the given version or a later one.
func AgentAtLeast(printed, version string) bool {
	order, err := trust.CompareVersions(AgentNumber(printed), version)
	return err == nil && order >= 0
}

// packageName is the name of RedFlag's own deb and rpm packages.
const packageName = "redflag"

// IsAhead reports whether a package is RedFlag's own, in a version that may be newer than the one that a node prints. Its
// agent might not work with that node. An empty or unreadable version of either counts as ahead.
func IsAhead(name, version, node string) bool {
	if name != packageName {
		return false
	}
	if i := strings.LastIndex(version, "-"); i >= 0 { // the package's revision
		version = version[:i]
	}
	return !AgentAtLeast(node, version)
}
