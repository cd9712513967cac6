package patchsets

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/bounded"
)

// catalog has all versions that some indexes offer of the packages that machines lack, by name. A draft needs it if
// its machines may not have what their scans propose.
type catalog map[string][]listing

type listing struct {
	sources.Offer

	index *api.FrozenIndex
}

func readCatalog(indexes []api.FrozenIndex, lacks *missingUpdates, open sources.Open) (catalog, error) {
	all := catalog{}
	for _, u := range lacks.updates {
		all[u.Name] = nil
	}
	limit := bounded.Kept()
	for i := range indexes {
		err := sources.Offers(&indexes[i], open, func(o sources.Offer) {
			if _, lacked := all[o.Name]; lacked && limit.Use(o.Memory()) == nil {
				all[o.Name] = append(all[o.Name], listing{o, &indexes[i]})
			}
		})
		if err := cmp.Or(err, limit.Err()); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// updatesOf replaces the candidates of a scan by versions that the machine may take from the catalog.
func (c catalog) updatesOf(inv *api.Inventory, scanned []*state.Patch) (updates []*state.Patch) {
	for _, u := range scanned {
		switch version := c.candidate(inv, u); {
		case version == u.Candidate:
			updates = append(updates, u)
		case version != "" && !u.New():
			other := &state.Patch{PackageUpdate: u.PackageUpdate}
			other.Candidate = version
			updates = append(updates, other)
		}
	}
	return updates
}

// candidate returns the newest version above the installed one, or "". It is never newer than the scan's candidate: the
// machine has declined such a version, as with backports. The machine's own sources come first; others may be their mirrors.
func (c catalog) candidate(inv *api.Inventory, u *state.Patch) string {
	older := sources.OfManager(inv.Manager).Older
	newest := map[bool]string{} // by whether the machine has the source
	for _, l := range c[u.Name] {
		if l.Arch != u.Arch || !l.index.AppliesTo(inv.OS.Release()) || older(u.Candidate, l.Version) {
			continue
		}
		own := uses(inv, l.index.Origins[0])
		upgrades := u.New() || older(u.Installed, l.Version)
		if upgrades && (newest[own] == "" || older(newest[own], l.Version)) {
			newest[own] = l.Version
		}
	}
	return cmp.Or(newest[true], newest[false])
}

// uses reports whether a machine has the source of a frozen index.
func uses(inv *api.Inventory, index string) bool {
	return slices.ContainsFunc(inv.Indexes, func(i api.PackageIndex) bool { return sameSource(sources.WithoutQuery(i.URL), index) })
}

// offerTo gives the updates their files.
func (c catalog) offerTo(lacks *missingUpdates) {
	for _, listings := range c {
		for _, l := range listings {
			url := l.index.Origins[0]
			lacks.sources[url] = lacks.sourceOf(l.index)
			lacks.offer(url, l.Offer)
		}
	}
}
