package advisories

import (
	"cmp"
	"maps"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/node/web"
)

// claim identifies an update. It includes the name and the size, because a false one makes the reading fail.
type claim struct {
	id, name string
	size     int64
}

func (u *update) claim() claim { return claim{u.id, u.Name, u.Size} }

// update is an update that machines lack. It has every address that they name, however many there are.
type update struct {
	sources.Update

	id      string
	format  *sources.Format
	regions []string // regions of the machines that lack the update
}

// repositories are the indexes that some machines have in common.
type repositories struct {
	id   string // see sourcesID
	urls []string
}

// pending returns the updates in the last scans: security updates first, then small ones.
func pending(st *state.Machine) []*update {
	type source struct {
		patch   *state.Patch
		region  string
		indexes *api.PackageIndex // machines with the same system and sources share them
	}
	found, seen, known := map[claim]*update{}, map[source]bool{}, map[*api.PackageIndex]repositories{}
	st.EachScan(func(agent string, inv *api.Inventory, patches []*state.Patch) {
		a, _, _ := st.Member(agent)
		from, format, named := source{region: a.Region}, sources.OfManager(inv.Manager), map[claim]bool{}
		if len(inv.Indexes) > 0 {
			from.indexes = &inv.Indexes[0]
		}
		repos, ok := known[from.indexes]
		if !ok {
			repos.urls = indexURLs(inv.Indexes)
			repos.id = sourcesID(repos.urls)
			known[from.indexes] = repos
		}
		for _, p := range patches {
			if from.patch = p; seen[from] {
				continue
			}
			seen[from] = true
			key, urls := claim{name: p.Name, size: p.Size}, []string{p.URL}
			if format.ScansNameFiles {
				key.id = ID(inv, &p.PackageUpdate)
			} else {
				key.id, urls = offeredID(repos.id, &p.PackageUpdate), repos.urls
			}
			if key.id == "" {
				continue
			}
			if found[key] == nil {
				found[key] = &update{Update: sources.Update{PackageUpdate: p.PackageUpdate, URLs: slices.Clip(urls)}, id: key.id, format: format}
			} else if u := found[key]; format.ScansNameFiles && !named[key] && !slices.Contains(u.URLs, p.URL) {
				u.URLs = append(u.URLs, p.URL)
			}
			named[key] = true // a scan has one address for a file
			found[key].add(a.Region, p)
		}
	})
	return slices.SortedFunc(maps.Values(found), func(a, b *update) int {
		return cmp.Or(cmp.Compare(web.Btoi(b.Security), web.Btoi(a.Security)), cmp.Compare(a.Size, b.Size), cmp.Compare(a.id, b.id))
	})
}

func (u *update) add(region string, p *state.Patch) {
	u.Security, u.Installed = u.Security || p.Security, cmp.Or(u.Installed, p.Installed)
	if !slices.Contains(u.regions, region) {
		u.regions = append(u.regions, region)
	}
}
