package estimates

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources/debrelease"
	"redflag/node/patching/patchsets"
)

// scans is state.Machine.EachScan.
type scans = func(func(string, *api.Inventory, []*state.Patch))

// needUpgrade adds the packages and lists of a release upgrade. Scans do not show them, so a machine needs those that
// its kind has planned in the rehearsal, or else all. installed returns the version of an agent's package, or "".
func (all fleet) needUpgrade(set *api.PatchSet, eachScan scans, installed func(agent, name, arch string) string) {
	known := map[string]bool{}
	files := map[string][]*file{} // by fingerprint
	eachScan(func(id string, scan *api.Inventory, _ []*state.Patch) {
		m := all[id]
		plan := set.Upgrade.Plans[scan.Fingerprint]
		switch {
		case m == nil || !m.selected:
		case !upgrades(set.Upgrade, scan):
			known[id] = true
		case plan != nil:
			known[id] = true
			if files[scan.Fingerprint] == nil {
				for i, p := range set.Packages {
					if plan.Has(i) {
						files[scan.Fingerprint] = append(files[scan.Fingerprint], packageFile(&p, installed(id, p.Name, p.Arch)))
					}
				}
			}
			m.need(files[scan.Fingerprint]...)
		}
	})
	all.needEverything(set, known)
	all.needLists(set, withNewSources(set.Upgrade, eachScan), func(string) time.Time { return set.Frozen })
}

func upgrades(u *api.ReleaseUpgrade, scan *api.Inventory) bool {
	return scan.OS.Release() == debrelease.Release(u.From)
}

// withNewSources returns scans that have the sources of an upgrade, and none of their lists. A source named "stable" is
// there under both names, because only the set says whether it keeps that name.
func withNewSources(u *api.ReleaseUpgrade, eachScan scans) scans {
	ofVendors := debrelease.Rewriter{From: u.From, To: u.To}
	ofMirrors := debrelease.Rewriter{From: u.From, To: u.To, Official: func(_, _ string) bool { return true }}
	return func(each func(string, *api.Inventory, []*state.Patch)) {
		eachScan(func(id string, scan *api.Inventory, _ []*state.Patch) {
			next := *scan
			next.Refreshed = time.Time{}
			next.Indexes = nil
			if upgrades(u, scan) {
				next.Indexes = slices.Concat(patchsets.Rewritten(scan.Indexes, ofVendors), patchsets.Rewritten(scan.Indexes, ofMirrors))
			}
			each(id, &next, nil)
		})
	}
}
