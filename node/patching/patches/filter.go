package patches

import (
	"context"
	"net/url"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/sources"
	"redflag/internal/sources/pkgversion"
	"redflag/node/patching/advisories"
)

// filter selects patches. Empty fields select all.
type filter struct {
	security bool
	name     string
	below    string   // selects machines whose installed version is lower
	cves     []string // selects updates that fix one of these CVEs

	advisories *advisories.Advisories
	verdicts   map[*state.Patch]*verdict
}

// verdict is the result of the filter for one update.
type verdict struct {
	matches bool
	fixes   api.Fixes // set even if the update is excluded by the CVE filter alone
}

func (p *Patches) filterOf(q url.Values) (*filter, error) {
	f := &filter{
		security: q.Get("security") == "true", name: q.Get("package"), below: q.Get("below"),
		advisories: p.advisories, verdicts: map[*state.Patch]*verdict{},
	}
	if f.name != "" && !api.ValidPackage(f.name) {
		return nil, api.Errorf(api.CodeInvalid, "%.130q is not the name of a package", f.name)
	}
	for _, s := range q["cve"] {
		id, err := api.ParseCVE(s)
		if err != nil {
			return nil, err
		}
		f.cves = append(f.cves, id)
	}
	if f.below == "" {
		return f, nil
	}
	if f.name == "" {
		return nil, api.Errorf(api.CodeInvalid, "a version to compare with needs the name of its package").WithHint("add --package NAME")
	}
	return f, pkgversion.Check(f.below)
}

// judge applies the filter, once for all machines with the same update.
func (f *filter) judge(ctx context.Context, inv *api.Inventory, u *state.Patch) *verdict {
	if v := f.verdicts[u]; v != nil {
		return v
	}
	v := &verdict{}
	f.verdicts[u] = v
	below := f.below == "" || (!u.New() && pkgversion.Below(sources.OfManager(inv.Manager).Older, u.Installed, f.below))
	if below && (!f.security || u.Security) && (f.name == "" || u.Name == f.name) {
		v.fixes = f.advisories.Fixes(ctx, advisories.ID(inv, &u.PackageUpdate), u.Installed)
		v.matches = len(f.cves) == 0 || slices.ContainsFunc(f.cves, func(id string) bool { return slices.Contains(v.fixes.CVEs, id) })
	}
	return v
}

// doubts counts the judged updates that may fix more than is known, and the unread ones among them.
func (f *filter) doubts() (unsure, unread int) {
	incomplete, reading := map[[2]string]bool{}, map[[2]string]bool{}
	for u, v := range f.verdicts {
		key := [2]string{u.Name, u.Candidate}
		if v.fixes.Incomplete != "" {
			incomplete[key] = true
		}
		if v.fixes.Reading {
			reading[key] = true
		}
	}
	return len(incomplete), len(reading)
}
