package inventory

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

const (
	maxExamples = 3
	// fullPage is the number of packages at which a page of machines counts as full.
	fullPage = 5000
)

// Routes returns the routes of this package.
func (inv *Inventory) Routes() []web.Route {
	filters := web.Paged("select", "name", "version", "below", "source", "kind")
	return []web.Route{
		web.On("POST /v1/inventory", web.Agents, web.WithBody(inv.Receive)),
		{Pattern: "GET /v1/packages", Caller: web.Operators, Sight: web.Scoped, Handler: inv.List, Doc: web.Doc{
			ID: "listPackages", Summary: "A page of the packages, images and payloads that machines have installed. name and source may contain *, and version 5.6.1 matches 1:5.6.1-2. With source, version and below compare the version of the source.",
			Out: api.PackageList{}, Query: filters,
		}},
		{Pattern: "GET /v1/packages/agents", Caller: web.Operators, Sight: web.Scoped, Handler: inv.ListAgents, Doc: web.Doc{
			ID: "listPackageAgents", Summary: "A page of the agents whose machines have these packages",
			Out: web.Page[api.PackageAgent]{}, Query: filters,
		}},
	}
}

// List returns a page of the selected packages, with the number of machines that have each.
func (inv *Inventory) List(r *http.Request) (any, error) {
	q, err := queryOf(r)
	if err != nil {
		return nil, err
	}
	if _, ok := api.ParsePackage(q.after); !ok && q.after != "" {
		return nil, web.NotACursor(q.after)
	}
	out := inv.count(q)
	byLine := map[string]*api.PackageUse{}
	for p, use := range q.found {
		if line := p.Line(); use.Agents > 0 && line > q.after {
			byLine[line] = use
		}
	}
	lines := slices.Sorted(maps.Keys(byLine))
	if len(lines) > q.limit {
		lines, out.Next = lines[:q.limit], lines[q.limit-1]
	}
	for _, line := range lines {
		out.Items = append(out.Items, *byLine[line])
	}
	return out, nil
}

// count adds the selected machines to q.found, and returns a list with their totals.
func (inv *Inventory) count(q *query) api.PackageList {
	out := api.PackageList{Items: []api.PackageUse{}, Incomplete: map[string]int{}}
	scans := inv.lastScans()
	doubt := func(reason string, applies bool) {
		if applies {
			out.Incomplete[reason]++
		}
	}
	inv.replica.State().EachAgent(func(a *api.Agent) {
		if !q.selector.Matches(a) {
			return
		}
		out.Agents++
		var d doubts
		if l, dictionary := inv.listSince(a.ID, a.EnrolledAt); l != nil {
			has := false
			d = q.each(l, dictionary, func(use *api.PackageUse, sourceVersion string) {
				has, use.SourceVersion = true, cmp.Or(use.SourceVersion, sourceVersion)
				if use.Agents++; use.Agents <= maxExamples {
					use.Examples = append(use.Examples, a.ID)
				}
			})
			out.Reported++
			out.Matching += web.Btoi(has)
		}
		scan := scans[a.ID]
		doubt(notScanned, q.wantsImages() && !scan.hasImages)
		doubt(noManager, q.wantsPackages() && scan.noManager)
		doubt(noRecentScan, scan.old)
		doubt(cut, d.cut || (q.wantsImages() && scan.images >= api.MaxImages))
		doubt(noSourceVersion, d.noSourceVersion)
		doubt(noTag, d.noTag)
	})
	return out
}

// lastScan is what the last scan of a machine says about how complete its list is.
type lastScan struct {
	images         int
	hasImages      bool // all engines have answered
	noManager, old bool
}

// lastScans returns the last scan of each machine that has had a successful one.
func (inv *Inventory) lastScans() map[string]lastScan {
	all := map[string]lastScan{}
	inv.replica.State().EachScan(func(agent string, scan *api.Inventory, _ []*state.Patch) {
		if !scan.At.IsZero() {
			all[agent] = lastScan{len(scan.Images), !scan.ImagesUnknown, scan.Manager == "", time.Since(scan.At) > api.EvidenceLife}
		}
	})
	return all
}

// ListAgents returns a page of the machines that have a selected package, sorted by agent.
func (inv *Inventory) ListAgents(r *http.Request) (any, error) {
	q, err := queryOf(r)
	if err != nil {
		return nil, err
	}
	out, packages := web.Page[api.PackageAgent]{Items: []api.PackageAgent{}}, 0
	for a := range inv.replica.AgentsAfter(q.after) {
		l, dictionary := inv.listSince(a.ID, a.EnrolledAt)
		if l == nil || !a.RevokedAt.IsZero() || !q.selector.Matches(a) {
			continue
		}
		m := api.PackageAgent{Agent: a.ID, Region: a.Region, Changed: l.changed}
		q.each(l, dictionary, func(use *api.PackageUse, sourceVersion string) {
			p := use.Package
			p.SourceVersion = sourceVersion
			m.Packages = append(m.Packages, p)
		})
		if len(m.Packages) == 0 {
			continue
		}
		slices.SortStableFunc(m.Packages, func(a, b api.Package) int { return strings.Compare(a.Name, b.Name) })
		out.Items, packages = append(out.Items, m), packages+len(m.Packages)
		if len(out.Items) == q.limit || packages >= fullPage {
			out.Next = a.ID
			break
		}
	}
	return out, nil
}
