package patchsets

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/sources"
	"redflag/internal/sources/repomd"
	"redflag/node/patching/advisories"
)

// lacking is what some machines lack, according to their last scans.
type lacking struct {
	agents, scanned       int
	failed, selfUpgrading []string           // some of the agents
	sources               map[string]*source // by the URL of the index
	updates               map[string]*update // by key
	groups                map[string]*group
}

// source is a package source with the machines that have it.
type source struct {
	agents int
	named  []string            // examples of these agents
	lists  map[string][]string // some agents, by the name of the list that they use
}

// maxNamed is the number of agents that are named as examples.
const maxNamed = 20

// update is an update with the machines that lack it.
type update struct {
	api.PackageUpdate
	api.PatchPending //nolint:govet // both have a JSON field "installed", and an update is never encoded

	systems []string    // the systems of the machines, see systemOf
	file    api.Content // empty until a package source offers the update
	unsure  bool        // its changelog is not fully known
}

// key identifies an update by what its package source says about it. Files and hashes in a scan are
// only one machine's claims, and must not hide what another machine lacks.
func key(name, version, arch string) string { return repomd.Spec(name, version, arch) }

// offer notes that a package source has an update. Several mirrors can have the same file.
func (l *lacking) offer(o sources.Offer) {
	u := l.updates[key(o.Name, o.Version, o.Arch)]
	switch {
	case u == nil:
	case u.file.SHA256 == "":
		u.file = o.File
	case u.file.SHA256 == o.File.SHA256:
		for _, origin := range o.File.Origins {
			if len(u.file.Origins) < api.MaxContentOrigins && !slices.Contains(u.file.Origins, origin) {
				u.file.Origins = append(slices.Clone(u.file.Origins), origin)
			}
		}
	}
}

// selected returns the regions of the selected agents, by their IDs.
func (p *PatchSets) selected(selector api.Selector) map[string]string {
	region := map[string]string{}
	p.Replica.State().EachAgent(func(a *api.Agent) {
		if a.RevokedAt.IsZero() && selector.Matches(a) {
			region[a.ID] = a.Region
		}
	})
	return region
}

// lacking reads the scans of the selected machines.
func (p *PatchSets) lacking(ctx context.Context, selector api.Selector) *lacking {
	region := p.selected(selector)
	out := &lacking{agents: len(region), sources: map[string]*source{}, updates: map[string]*update{}, groups: map[string]*group{}}
	p.Replica.State().EachScan(func(id string, inv *api.Inventory, patches []*state.Patch) {
		if region[id] != "" {
			out.add(id, region[id], inv, patches)
			out.judge(ctx, p.Advisories, inv, patches)
		}
	})
	return out
}

// add adds the scan of one machine.
func (l *lacking) add(id, region string, inv *api.Inventory, patches []*state.Patch) {
	if l.scanned++; inv.Manager == "" {
		return
	}
	if inv.Unknown() {
		l.failed = some(l.failed, id)
	}
	if inv.SelfUpgrades != "" {
		l.selfUpgrading = some(l.selfUpgrading, id)
	}
	l.join(id, inv, patches)
	for _, i := range inv.Indexes {
		l.addSource(id, i)
	}
	for _, u := range patches {
		if sources.OfManager(inv.Manager).ScansNameFiles && u.URL == "" { // the package is on the machine's own disk
			continue
		}
		k := key(u.Name, u.Candidate, u.Arch)
		if l.updates[k] == nil {
			l.updates[k] = &update{PackageUpdate: u.PackageUpdate, PatchPending: api.PatchPending{Regions: []string{}, Since: u.Since}}
		}
		l.updates[k].count(region, systemOf(inv), u)
	}
}

// judge marks the security updates of a machine that add has added. If the package lists do not say what an update
// needs, the machine's new packages count too, as they do in a scan that finds a security update.
func (l *lacking) judge(ctx context.Context, known *advisories.Advisories, inv *api.Inventory, patches []*state.Patch) {
	var added []*update
	unreported := false
	for _, p := range patches {
		u := l.updates[key(p.Name, p.Candidate, p.Arch)]
		if u == nil {
			continue
		}
		security, _ := known.Security(ctx, inv, &p.PackageUpdate)
		found := known.Find(ctx, inv, &p.PackageUpdate)
		u.Security, u.FixesCVE, u.unsure = u.Security || security, u.FixesCVE || found.FixesCVE(), u.unsure || found.Incomplete != ""
		unreported = unreported || security && !p.Security
		if p.New() {
			added = append(added, u)
		}
	}
	if unreported && !sources.OfManager(inv.Manager).ListsRelations {
		for _, u := range added {
			u.Security = true
		}
	}
}

func (l *lacking) addSource(agent string, index api.PackageIndex) {
	s := l.sources[index.URL]
	if s == nil {
		s = &source{lists: map[string][]string{}}
		l.sources[index.URL] = s
	}
	s.agents, s.named = s.agents+1, some(s.named, agent)
	for _, name := range index.Lists {
		s.lists[name] = some(s.lists[name], agent)
	}
}

// some adds a name to a list of examples.
func some(names []string, name string) []string {
	if len(names) == maxNamed || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// mostUsed returns the URLs of the indexes, starting with the index that the most machines use.
func (l *lacking) mostUsed() []string {
	return slices.SortedFunc(maps.Keys(l.sources), func(a, b string) int {
		return cmp.Or(cmp.Compare(l.sources[b].agents, l.sources[a].agents), cmp.Compare(a, b))
	})
}

// count counts a machine that lacks the update.
func (u *update) count(region, system string, lacks *state.Patch) {
	u.systems = some(u.systems, system)
	if !lacks.New() {
		u.PatchPending.Installed = some(u.PatchPending.Installed, lacks.Installed)
	}
	u.Agents++
	if lacks.Held {
		u.OnHold++
	}
	if !slices.Contains(u.Regions, region) {
		u.Regions = append(u.Regions, region)
		slices.Sort(u.Regions)
	}
}

// sorted returns the updates by name.
func (l *lacking) sorted() []*update {
	return slices.SortedFunc(maps.Values(l.updates), func(a, b *update) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Candidate, b.Candidate), cmp.Compare(a.Arch, b.Arch))
	})
}
