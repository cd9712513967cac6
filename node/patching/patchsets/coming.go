package patchsets

import (
	"slices"

	"redflag/api"
	"redflag/consensus/state"
)

// noteComing notes which of the sets that are on their way to a machine bring its updates. If its scan has a newer
// candidate than the draft, a set that brings that one counts too.
func (l *missingUpdates) noteComing(drafted, scanned []*state.Patch, coming []state.ComingSet) {
	for _, lacked := range drafted {
		u := l.updates[key(lacked.Name, lacked.Candidate, lacked.Arch)]
		if u == nil || u.unserved || lacked.Held {
			continue
		}
		u.unserved = true
		for _, set := range coming {
			if set.Has(versionOf(lacked)) || set.Has(versionOf(asScanned(lacked, scanned))) {
				u.unserved = false
				u.BroughtBy = some(u.BroughtBy, set.Rollout)
			}
		}
		if u.unserved {
			u.BroughtBy = nil
		}
	}
}

// wantedOn returns the updates of a machine that are not excluded on it.
func (l *missingUpdates) wantedOn(agent string, updates []*state.Patch) []*state.Patch {
	unwanted := l.excluded[agent]
	if len(unwanted) == 0 {
		return updates
	}
	return slices.DeleteFunc(slices.Clone(updates), func(u *state.Patch) bool { return unwanted.Has(u.Name, u.Candidate) })
}

func versionOf(u *state.Patch) api.PackageVersion {
	return api.PackageVersion{Name: u.Name, Arch: u.Arch, Version: u.Candidate}
}

// asScanned returns the update of the same package in a scan.
func asScanned(u *state.Patch, scanned []*state.Patch) *state.Patch {
	for _, s := range scanned {
		if s.Name == u.Name && s.Arch == u.Arch {
			return s
		}
	}
	return u
}
