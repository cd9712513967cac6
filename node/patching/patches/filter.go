package patches

import (
	"context"
	"net/url"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/patching/advisories"
	"redflag/node/web"
)

// filter selects patches. Empty fields select all.
type filter struct {
	security bool
	name     string
	below    string   // selects machines whose installed version is lower
	cves     []string // selects updates that fix one of these CVEs

	notRunning map[string][]string // see History

	advisories *advisories.Advisories
	verdicts   map[judged]*verdict
}

// judged identifies an update. If scans name no files, one version can be different builds.
type judged struct {
	patch *state.Patch
	found *advisories.Finding
}

// verdict is the result of the filter for one update.
type verdict struct {
	matches  bool
	security bool
	fixes    api.Fixes // set even if the filters for CVEs or security updates exclude the update
	// fixesWanted says that one of the filter's CVEs is fixed, and not just named again.
	fixesWanted bool
}

func (p *Patches) filterOf(ctx context.Context, q url.Values) (f *filter, err error) {
	f = &filter{
		security: q.Get("security") == "true", name: q.Get("package"), below: q.Get("below"),
		advisories: p.advisories, verdicts: map[judged]*verdict{},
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
	if len(f.cves) > 0 && p.anyMustReboot() { // the history is slow to read
		if f.notRunning, err = p.history.NotRunning(ctx, f.cves); err != nil {
			return nil, err
		}
	}
	if f.below == "" {
		return f, nil
	}
	if f.name == "" {
		return nil, api.Errorf(api.CodeInvalid, "a version to compare with needs the name of its package").WithHint("add --package NAME")
	}
	return f, pkgversion.Check(f.below)
}

// judge applies the filter, once for all machines with the same update from the same source.
func (f *filter) judge(ctx context.Context, inv *api.Inventory, u *state.Patch) *verdict {
	key, format := judged{patch: u}, sources.OfManager(inv.Manager)
	if !format.ScansNameFiles {
		key.found = f.advisories.Find(ctx, inv, &u.PackageUpdate)
	}
	if v := f.verdicts[key]; v != nil {
		return v
	}
	v := &verdict{}
	f.verdicts[key] = v
	v.security, _ = f.advisories.Security(ctx, inv, &u.PackageUpdate)
	below := f.below == "" || (!u.New() && pkgversion.Below(format.Older, u.Installed, f.below))
	if !below || (f.name != "" && u.Name != f.name) {
		return v
	}
	v.fixes = f.advisories.Find(ctx, inv, &u.PackageUpdate).Fixes
	v.matches = len(f.cves) == 0
	for _, id := range f.cves {
		if slices.Contains(v.fixes.CVEs, id) {
			v.matches, v.fixesWanted = true, v.fixesWanted || !slices.Contains(v.fixes.NamedAgain, id)
		}
	}
	v.matches = v.matches && (v.security || !f.security)
	return v
}

// unreported returns 1 for a security update that its scan does not count, and otherwise 0.
func unreported(u *state.Patch, v *verdict) int { return web.Btoi(v.security && !u.Security) }

// doubts counts the judged updates that may fix more than is known, and the unread ones among them.
// If the filter asks only for security updates, those that are known to be such do not count as unread.
func (f *filter) doubts() (unsure, unread int) {
	incomplete, reading := map[[2]string]bool{}, map[[2]string]bool{}
	for j, v := range f.verdicts {
		key := [2]string{j.patch.Name, j.patch.Candidate}
		if v.fixes.Incomplete != "" {
			incomplete[key] = true
		}
		if settled := f.security && len(f.cves) == 0 && v.security; v.fixes.Reading && !settled {
			reading[key] = true
		}
	}
	return len(incomplete), len(reading)
}

func (p *Patches) anyMustReboot() (found bool) {
	p.replica.State().EachScan(func(_ string, inv *api.Inventory, _ []*state.Patch) {
		found = found || inv.Reboot != "" || len(inv.Services) > 0
	})
	return found
}
