package deltas

import (
	"context"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/node/nodes"
	"redflag/p2p/contentstore"
)

// Archives drop a version soon after the next one appears, so the base of a delta is often found only in the
// mirrors of the nodes. The catalog says which package each file there is. It is read from the files when needed.

const pathFind = "/v1/mesh/deltas/base"

// packages returns the packages in this node's mirror, by SHA-256.
func (d *Deltas) packages() map[string]pkgbase.Package {
	d.catalogMu.Lock()
	defer d.catalogMu.Unlock()
	store, all := d.cfg.Mirror.Store(), map[string]pkgbase.Package{}
	for _, item := range store.Items() {
		if p, ok := d.catalog[item.SHA256]; ok {
			all[item.SHA256] = p
		} else if store.Ready(item) && !item.Restricted {
			all[item.SHA256] = identify(store, item)
		}
	}
	d.catalog = maps.Clone(all)
	maps.DeleteFunc(all, func(_ string, p pkgbase.Package) bool { return p.Name == "" })
	return all
}

// identify returns the package that a file is, or zero.
func identify(store *contentstore.Store, item contentstore.Item) pkgbase.Package {
	f, err := store.Peek(item)
	if err != nil {
		return pkgbase.Package{}
	}
	defer f.Close()
	return pkgbase.Identify(f)
}

// here returns the file of a package in this node's mirror, without origins; zero if there is none. Of several builds,
// such as those for the variants of an architecture, it takes the one with the wanted list, if that is named.
func (d *Deltas) here(ctx context.Context, wanted pkgbase.Name) api.Content {
	store := d.cfg.Mirror.Store()
	for sum, p := range d.packages() {
		item, ok := store.Get(sum)
		if !ok || p != wanted.Package {
			continue
		}
		list := wanted.List
		if list != "" {
			_ = store.Section(sum, func(src *io.SectionReader) (err error) { // a file that does not open fails when it is used
				list, err = pkgbase.ListOf(ctx, src)
				return err
			})
		}
		if list == wanted.List {
			return api.Content{SHA256: sum, Size: item.Size}
		}
	}
	return api.Content{}
}

// find returns the file of a package that a node of this region has.
func (d *Deltas) find(ctx context.Context, wanted pkgbase.Name) (api.Content, bool) {
	if c := d.here(ctx, wanted); c.SHA256 != "" {
		return c, true
	}
	request := nodes.Request{Path: pathFind, Body: wanted.Package, Region: d.cfg.Replica.Region, Within: requestWait, Quiet: true, Ahead: true}
	for _, a := range nodes.Ask[api.Content](ctx, d.cfg.Nodes, request) {
		if a.Value.Origins = nil; a.Value.Validate() == nil {
			return a.Value, true
		}
	}
	return api.Content{}, false
}

// MeshFind tells another node which file of this node is a package.
func (d *Deltas) MeshFind(r *http.Request, wanted pkgbase.Package) (any, error) {
	return d.here(r.Context(), pkgbase.Name{Package: wanted}), nil
}

// IsBase reports whether a machine that this region supplies has a file of the mirror installed.
func (d *Deltas) IsBase(sha256 string) bool {
	d.bases.mu.Lock()
	defer d.bases.mu.Unlock()
	if time.Since(d.bases.at) > basesLife {
		installed, packages := d.installed(), d.packages()
		maps.DeleteFunc(packages, func(_ string, p pkgbase.Package) bool { return !installed[p] })
		d.bases.files, d.bases.at = packages, time.Now()
	}
	_, ok := d.bases.files[sha256]
	return ok
}

// basesLife is how long the set of bases is remembered: a full mirror evicts for every file.
const basesLife = 10 * time.Minute

// bases is the set of the mirror's files that machines have installed.
type bases struct {
	mu    sync.Mutex
	files map[string]pkgbase.Package // by SHA-256
	at    time.Time
}

// installed returns the packages of the machines that this region supplies, and that may use deltas.
func (d *Deltas) installed() map[pkgbase.Package]bool { return d.installedOn(d.supplied()) }

// supplied returns the agents of these machines.
func (d *Deltas) supplied() map[string]bool {
	state, agents := d.cfg.Replica.State(), []api.Agent{}
	supplied := map[string]bool{}
	for _, region := range d.cfg.Nodes.ServedRegions() {
		supplied[region] = true
	}
	for _, m := range state.Nodes() {
		if d.cfg.Nodes.OnDemand(m.ID) && d.cfg.Nodes.Supplying(m.Region) == d.cfg.Replica.Region {
			supplied[m.Region] = true
		}
	}
	state.EachAgent(func(a *api.Agent) {
		if supplied[a.Region] && a.RevokedAt.IsZero() {
			agents = append(agents, *a)
		}
	})
	selected := map[string]bool{}
	for _, a := range agents {
		if state.SettingsFor(a.Target()).Get(api.SettingAgentDeltas) != api.DeltasNever {
			selected[a.ID] = true
		}
	}
	return selected
}

// installedOn returns the packages of some agents.
func (d *Deltas) installedOn(selected map[string]bool) map[pkgbase.Package]bool {
	all := map[pkgbase.Package]bool{}
	d.cfg.Installed(func(agent string) bool { return selected[agent] }, func(p *api.Package) {
		if p.Kind == api.PackageDeb || p.Kind == api.PackageRPM {
			all[pkgbase.Package{Name: p.Name, Version: p.Version, Arch: p.Arch, RPM: p.Kind == api.PackageRPM}] = true
		}
	})
	return all
}
