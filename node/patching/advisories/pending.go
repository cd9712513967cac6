package advisories

import (
	"cmp"
	"maps"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/sources"
	"redflag/node/web"
)

// maxIndexes is how many repositories a node searches for a package if no scan names the package's file.
const maxIndexes = 64

// claim identifies an update. It includes the size, because a false size makes the fetch fail.
type claim struct {
	id   string
	size int64
}

func (u *update) claim() claim { return claim{u.id, u.Size} }

// update is an update that machines lack.
type update struct {
	sources.Update

	id      string
	format  *sources.Format
	regions []string // regions of the machines that lack the update
}

// pending returns the updates in the last scans: security updates first, then small ones.
func pending(st *state.Machine) []*update {
	type source struct {
		patch   *state.Patch
		region  string
		indexes *api.PackageIndex // machines with the same system and sources share them
	}
	found, seen := map[claim]*update{}, map[source]bool{}
	st.EachScan(func(agent string, inv *api.Inventory, patches []*state.Patch) {
		a, _, _ := st.Member(agent)
		from := source{region: a.Region}
		if len(inv.Indexes) > 0 {
			from.indexes = &inv.Indexes[0]
		}
		for _, p := range patches {
			if from.patch = p; seen[from] {
				continue
			}
			seen[from] = true
			id := ID(inv, &p.PackageUpdate)
			if id == "" {
				continue
			}
			key := claim{id, p.Size}
			if found[key] == nil {
				found[key] = &update{Update: sources.Update{PackageUpdate: p.PackageUpdate}, id: id, format: sources.OfManager(inv.Manager)}
			}
			found[key].add(a.Region, inv, p)
		}
	})
	return slices.SortedFunc(maps.Values(found), func(a, b *update) int {
		return cmp.Or(cmp.Compare(web.Btoi(b.Security), web.Btoi(a.Security)), cmp.Compare(a.Size, b.Size), cmp.Compare(a.id, b.id))
	})
}

func (u *update) add(region string, inv *api.Inventory, p *state.Patch) {
	u.Security, u.Installed = u.Security || p.Security, cmp.Or(u.Installed, p.Installed)
	if !slices.Contains(u.regions, region) {
		u.regions = append(u.regions, region)
	}
	if u.format.ScansNameFiles {
		u.addURL(p.URL, api.MaxContentOrigins)
		return
	}
	for _, index := range inv.Indexes {
		u.addURL(index.URL, maxIndexes)
	}
}

func (u *update) addURL(url string, limit int) {
	if len(u.URLs) < limit && !slices.Contains(u.URLs, url) {
		u.URLs = append(u.URLs, url)
	}
}
