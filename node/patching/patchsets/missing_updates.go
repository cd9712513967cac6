package patchsets

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/excluded"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/wire/waits"
	"redflag/node/patching/advisories"
)

// missingUpdates is what some machines lack, according to their last scans.
type missingUpdates struct {
	agents, scanned       int
	failed, selfUpgrading []string           // some of the agents
	blind                 []string           // likewise, with the cause
	sources               map[string]*source // by the URL of the index
	updates               map[string]*update // by key
	groups                map[string]*group
	additions             []addition
	excluded              map[string]excluded.Packages // by agent
}

func newMissingUpdates(agents int) *missingUpdates {
	return &missingUpdates{agents: agents, sources: map[string]*source{}, updates: map[string]*update{}, groups: map[string]*group{}, excluded: map[string]excluded.Packages{}}
}

// addition has the new packages of a machine whose package lists do not say which update needs them.
type addition struct {
	added    []*update
	ordinary []upgrade // the updates that the scan does not call security updates
}

// upgrade is an update of one installed version.
type upgrade struct {
	to   *update
	from string
}

// source is a package source with the machines that have it.
type source struct {
	users []string            // the agents that have the source
	named []string            // examples of these agents
	lists map[string][]string // some agents, by the name of the list that they use
	// unchecked has some of the agents that need no signature from the source.
	unchecked []string
	// systems has some agents of each operating system, without its kernel.
	systems map[api.OSFacts][]string
}

// sourceOf returns the source of a frozen index. It has no users if no machine has it.
func (l *missingUpdates) sourceOf(index *api.FrozenIndex) *source {
	if s := l.sources[index.Origins[0]]; s != nil {
		return s
	}
	for url, s := range l.sources {
		if sameSource(url, index.Origins[0]) {
			return s
		}
	}
	return &source{}
}

// sameSource compares the URLs of two indexes. A source without an InRelease is frozen by its Release.
func sameSource(a, b string) bool { return path.Dir(a) == path.Dir(b) }

// maxNamed is the number of agents that are named as examples.
const maxNamed = 20

// maxVariants bounds update.variants.
const maxVariants = 8

// update is an update with the machines that lack it.
type update struct {
	api.PackageUpdate
	api.PatchPending //nolint:govet // both have a JSON field "installed", and an update is never encoded

	systems []string    // the systems of the machines, see systemOf
	file    api.Content // empty until a package source offers the update
	sha512  string      // of file, if its source states that
	variant string      // of file
	// variants has the files for other variants of the architecture.
	variants map[string]api.Content
	local    bool // a scan names no file for it, as for one on the machine's own disk
	unsure   bool // its source marks no security updates, or its changelog is not fully known
	gone     bool // its source has dropped the file, and no node has it
	// unserved means that no running set brings it to one of the machines.
	unserved bool

	from      map[string]bool    // all installed versions; true if the changelog or an advisory makes a security update
	suppliers []api.PackageIndex // the indexes that offer file
}

// key identifies an update by what its package source says about it. Files and hashes in a scan are
// only one machine's claims, and must not hide what another machine lacks.
func key(name, version, arch string) string { return repomd.Spec(name, version, arch) }

// offer notes that a package source has an update. Several mirrors can have the same file. Of different
// files, that of the source with the most machines counts.
func (l *missingUpdates) offer(index string, o sources.Offer) {
	u := l.updates[key(o.Name, o.Version, o.Arch)]
	switch {
	case u == nil:
	case len(u.suppliers) == 0:
		u.file, u.sha512, u.suppliers = o.File, o.SHA512, []api.PackageIndex{{URL: index}}
		u.variant, u.variants = o.Variant, map[string]api.Content{}
	case u.variant != o.Variant:
		if len(u.variants) < maxVariants {
			u.variants[o.Variant] = o.File
		}
	case u.file.SHA256 != o.File.SHA256 || u.sha512 != o.SHA512:
		u.unsure = true // the other build may fix more
		if l.byUse(index, u.suppliers[0].URL) < 0 {
			u.file, u.sha512, u.suppliers = o.File, o.SHA512, []api.PackageIndex{{URL: index}}
		}
	case !slices.ContainsFunc(u.suppliers, func(i api.PackageIndex) bool { return i.URL == index }): // a list may repeat an entry
		u.suppliers = append(u.suppliers, api.PackageIndex{URL: index})
		slices.SortFunc(u.suppliers, func(a, b api.PackageIndex) int { return l.byUse(a.URL, b.URL) })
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

// missingUpdates reads the scans of the selected machines. revise, unless it is nil, changes the updates of each scan.
func (p *PatchSets) missingUpdates(selector api.Selector, revise func(*api.Inventory, []*state.Patch) []*state.Patch) *missingUpdates {
	region := p.selected(selector)
	out := newMissingUpdates(len(region))
	for id := range region {
		if packages := p.Replica.State().ExcludedPackages(id); len(packages) > 0 {
			out.excluded[id] = packages
		}
	}
	p.Replica.State().EachScan(func(id string, inv *api.Inventory, scanned []*state.Patch) {
		if region[id] == "" {
			return
		}
		patches := scanned
		if revise != nil {
			patches = revise(inv, scanned)
		}
		out.add(id, region[id], inv, patches)
		out.noteComing(out.wantedOn(id, patches), scanned, p.Replica.State().ComingSets(id))
	})
	return out
}

// add adds the scan of one machine.
func (l *missingUpdates) add(id, region string, inv *api.Inventory, patches []*state.Patch) {
	if l.scanned++; inv.Manager == "" {
		return
	}
	if inv.Unknown() {
		l.failed = some(l.failed, id)
	} else if c := inv.BlindAt(time.Now()); c.Cause != "" {
		l.blind = some(l.blind, id+" ("+c.Cause.Words()+")")
	}
	if inv.SelfUpgrades != "" && inv.SelfUpgrades != waits.Snapd { // no set has snaps
		l.selfUpgrading = some(l.selfUpgrading, id)
	}
	l.join(id, inv, patches)
	for _, i := range inv.Indexes {
		if inv.Manager == "zypper" {
			i.Lists = []string{sources.ZypperLists}
		}
		l.addSource(id, inv.OS, i)
	}
	var more addition
	for _, u := range patches {
		k := key(u.Name, u.Candidate, u.Arch)
		if l.updates[k] == nil {
			l.updates[k] = &update{PackageUpdate: u.PackageUpdate, PatchPending: api.PatchPending{Regions: []string{}, Since: u.Since}, from: map[string]bool{}}
		}
		l.updates[k].local = l.updates[k].local || sources.OfManager(inv.Manager).ScansNameFiles && u.URL == ""
		l.updates[k].count(region, systemOf(inv), u, l.excluded[id])
		if u.New() {
			more.added = append(more.added, l.updates[k])
		} else if !u.Security {
			more.ordinary = append(more.ordinary, upgrade{l.updates[k], u.Installed})
		}
	}
	if len(more.added) > 0 && !sources.OfManager(inv.Manager).ListsRelations {
		l.additions = append(l.additions, more)
	}
}

// judge marks the security updates by the files that the sources offer, and not by those that scans name. If the
// package lists do not say what an update needs, a machine's new packages count too, as they do in a scan that
// finds a security update.
// securitySources is api.SettingSecuritySources.
func (l *missingUpdates) judge(ctx context.Context, known *advisories.Advisories, securitySources []string) {
	for _, u := range l.updates {
		if len(u.suppliers) == 0 {
			continue
		}
		bySource := slices.ContainsFunc(u.suppliers, func(i api.PackageIndex) bool { return sources.Below(i.URL, securitySources...) })
		offered := api.PackageUpdate{Name: u.Name, Arch: u.Arch, Candidate: u.Candidate, SHA256: u.file.SHA256}
		for offered.Installed = range u.from {
			found, security := known.FindOffered(ctx, u.suppliers, &offered)
			u.SecuritySource = bySource // a new package comes only with an update that needs it
			security = security || bySource
			u.from[offered.Installed] = security
			u.Security = u.Security || security
			u.FixesCVE = u.FixesCVE || found.FixesCVE()
			u.unsure = u.unsure || found.Incomplete != ""
		}
	}
	for _, more := range l.additions {
		if slices.ContainsFunc(more.ordinary, func(x upgrade) bool { return x.to.from[x.from] }) {
			for _, u := range more.added {
				u.Security = true
			}
		}
	}
}

func (l *missingUpdates) addSource(agent string, system api.OSFacts, index api.PackageIndex) {
	index.URL = sources.WithoutQuery(index.URL) // the scan may be from before the upgrade of the nodes
	s := l.sources[index.URL]
	if s == nil {
		s = &source{lists: map[string][]string{}, systems: map[api.OSFacts][]string{}}
		l.sources[index.URL] = s
	}
	s.users, s.named = append(s.users, agent), some(s.named, agent)
	if index.Unchecked {
		s.unchecked = some(s.unchecked, agent)
	}
	system.Kernel = ""
	s.systems[system] = some(s.systems[system], agent)
	for _, name := range index.Lists {
		s.lists[name] = some(s.lists[name], agent)
	}
}

// uncheckedOn returns some of the agents that need no signature from a source of an update.
func (l *missingUpdates) uncheckedOn(u *update) (agents []string) {
	for url, s := range l.sources {
		if len(s.unchecked) > 0 && slices.ContainsFunc(u.suppliers, func(i api.PackageIndex) bool { return sameSource(i.URL, url) }) {
			agents = append(agents, s.unchecked...)
		}
	}
	slices.Sort(agents)
	agents = slices.Compact(agents)
	return agents[:min(len(agents), maxNamed)]
}

// some adds a name to a list of examples.
func some(names []string, name string) []string {
	if len(names) == maxNamed || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// mostUsed returns the URLs of the indexes, starting with the index that the most machines use.
func (l *missingUpdates) mostUsed() []string {
	return slices.SortedFunc(maps.Keys(l.sources), l.byUse)
}

func (l *missingUpdates) byUse(a, b string) int {
	return cmp.Or(cmp.Compare(len(l.sources[b].users), len(l.sources[a].users)), cmp.Compare(a, b))
}

// count counts a machine that lacks the update.
func (u *update) count(region, system string, lacks *state.Patch, unwanted excluded.Packages) {
	u.systems = some(u.systems, system)
	u.Security = u.Security || lacks.Security
	u.unsure = u.unsure || lacks.Vendor != ""
	if !lacks.New() {
		u.from[lacks.Installed] = false
		u.PatchPending.Installed = some(u.PatchPending.Installed, lacks.Installed)
	}
	u.Agents++
	if unwanted.Has(lacks.Name, lacks.Candidate) {
		u.Excluded++
	} else if lacks.Held {
		u.OnHold++
	}
	if !slices.Contains(u.Regions, region) {
		u.Regions = append(u.Regions, region)
		slices.Sort(u.Regions)
	}
}

// files returns the file of the update for each variant of its architecture.
func (u *update) files() []api.Content {
	all := []api.Content{u.file}
	for _, variant := range slices.Sorted(maps.Keys(u.variants)) {
		all = append(all, u.variants[variant])
	}
	return all
}

// sorted returns the updates by name.
func (l *missingUpdates) sorted() []*update {
	return slices.SortedFunc(maps.Values(l.updates), func(a, b *update) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Candidate, b.Candidate), cmp.Compare(a.Arch, b.Arch))
	})
}
