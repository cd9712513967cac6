package drafting

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/debrelease"
	"redflag/internal/wire/ownversion"
	"redflag/publish"
)

// Upgrade returns the draft of an upgrade to a release of Debian, with its rehearsal. One machine of each kind plans
// the upgrade, and the draft has all that these plans install and remove. Rules and CVEs do not apply.
func (a *Approval) Upgrade(ctx context.Context, release string) (*Draft, *DryRun, error) {
	d, err := a.draftUpgrade(ctx, release)
	if err != nil {
		return nil, nil, err
	}
	out, asked := newDryRun(d)
	if len(asked) > 0 {
		if err := a.ask(ctx, &d.Set, asked); err != nil {
			return nil, nil, err
		}
	}
	plans, err := a.readPlans(asked, d.OldestNode)
	if err != nil {
		return nil, nil, err
	}
	a.includePlans(d, plans)
	a.compareEdited(ctx, d.Set.Packages, plans)
	a.notePasses(d)
	out.sumUp(d)
	if len(d.Set.Packages) == 0 {
		return nil, nil, noneReady(d, out)
	}
	return d, out, ctx.Err()
}

// draftUpgrade returns a draft without packages. Of the node's set it takes only the sources.
func (a *Approval) draftUpgrade(ctx context.Context, release string) (*Draft, error) {
	if debrelease.Previous(release) == "" {
		return nil, api.Errorf(api.CodeInvalid, "%.40q is not a release of Debian that this version can upgrade to", release).
			WithHint("use --release %s; Ubuntu has do-release-upgrade, Fedora dnf system-upgrade, RHEL Leapp, and SUSE zypper migration", debrelease.Covered)
	}
	if err := a.readBlocks(ctx); err != nil {
		return nil, err
	}
	req := api.PatchDraftRequest{Selector: a.Machines, Release: release}
	drafted, err := publish.RequestPatchDraft(ctx, a.Client, req, func(done, total int64) { a.Progress("indexes", done, total) })
	if err != nil {
		return nil, err
	}
	d := &Draft{PatchDraft: drafted}
	d.Pending = nil
	d.Set = api.PatchSet{
		Frozen: drafted.Set.Frozen, Indexes: drafted.Set.Indexes, Skipped: drafted.Set.Skipped,
		Closed: true, RebootForServices: a.RebootForServices,
		Upgrade: &api.ReleaseUpgrade{From: debrelease.Previous(release), To: release},
	}
	for i := range d.Set.Indexes { // a machine reports the new release long before its upgrade is complete
		d.Set.Indexes[i].Releases = []string{debrelease.Release(d.Set.Upgrade.From), debrelease.Release(release)}
	}
	d.Sources, err = a.readSources(ctx, &d.Set)
	return d, err
}

// plan is the answer of a machine to a release upgrade.
type plan struct {
	*Answer

	names    func(api.PackageVersion) bool
	installs map[api.PackageVersion]bool // the named versions that the sources have
}

// readPlans returns the plans that the frozen sources bear out. The other answers get a problem instead of their result.
func (a *Approval) readPlans(answers []*Answer, oldestNode string) (sound []plan, err error) {
	var plans []plan
	for _, answer := range answers {
		switch {
		case answer.Result == nil:
		case answer.Result.Upgrade == nil:
			answer.reject("it has found nothing to upgrade: scan it again")
		default:
			plans = append(plans, plan{answer, answer.Result.Upgrade.Install.Matcher(), map[api.PackageVersion]bool{}})
		}
	}
	if err := a.offered.loadPlanned(plans); err != nil {
		return nil, err
	}
	for _, p := range plans {
		if flaw := p.flaw(oldestNode); flaw != "" {
			p.reject(flaw)
			continue
		}
		sound = append(sound, p)
	}
	return sound, nil
}

func (a *Answer) reject(problem string) {
	a.Result = nil
	a.Problem = problem
}

// loadPlanned loads the packages that plans name, and notes them in each plan.
func (o *offered) loadPlanned(plans []plan) error {
	var all api.PackageKeys
	for _, p := range plans {
		all.Merge(p.Result.Upgrade.Install)
	}
	wanted := all.Matcher()
	names := map[string]bool{}
	note := func(x sources.Offer) {
		v := api.PackageVersion{Name: x.Name, Arch: x.Arch, Version: x.Version}
		if !wanted(v) {
			return
		}
		names[v.Name] = true
		for _, p := range plans {
			if p.names(v) {
				p.installs[v] = true
			}
		}
	}
	for i := range o.indexes {
		if err := sources.Offers(&o.indexes[i], o.open, note); err != nil {
			return fmt.Errorf("read a repository: %w", err)
		}
	}
	return o.load(names)
}

// flaw says why a plan cannot be signed, or returns "".
func (p plan) flaw(oldestNode string) string {
	claimed := p.Result.Upgrade
	missing := claimed.Install.Len() - len(p.installs)
	switch {
	case p.Agents <= 0: // the preview would not show its removals
		return "the node counts no machine of this kind: check the node"
	case claimed.Cut:
		return "its plan is too large to report: remove packages that it does not need, or upgrade it by hand"
	case missing > 0:
		return fmt.Sprintf("no source of the set has %d of the packages in its plan: serve all of its sources over HTTP, and scan it again", missing)
	case slices.ContainsFunc(claimed.Remove, func(name string) bool { return !api.ValidPackage(name) }):
		return "its plan removes something that is not a package: check its agent"
	}
	for v := range p.installs {
		if ownversion.IsAhead(v.Name, v.Version, oldestNode) {
			return "its plan installs " + v.Name + " " + v.Version + ", which may be newer than a node: upgrade all nodes first"
		}
	}
	return ""
}

// includePlans adds to a draft what the plans install and remove. One machine's plan only widens what the others
// may do: each of them follows its own apt.
func (a *Approval) includePlans(d *Draft, plans []plan) {
	agents := map[api.PackageVersion]int{}
	for _, p := range plans {
		for v := range p.installs {
			agents[v] += p.Agents
		}
		d.Set.Removals = append(d.Set.Removals, p.Result.Upgrade.Remove...)
	}
	slices.Sort(d.Set.Removals)
	d.Set.Removals = slices.Compact(d.Set.Removals)
	for _, v := range slices.SortedFunc(maps.Keys(agents), compareVersions) {
		x := api.PatchPackage{Name: v.Name, Arch: v.Arch, Version: v.Version}
		a.include(&d.PatchDraft, update{x, api.PatchPending{Agents: agents[v], Regions: []string{}}})
	}
	d.Set.Upgrade.Plans = byFingerprint(d.Set.Packages, plans)
}

func compareVersions(a, b api.PackageVersion) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Arch, b.Arch))
}

// byFingerprint returns api.ReleaseUpgrade.Plans.
func byFingerprint(packages []api.PatchPackage, plans []plan) map[string]api.PackageBits {
	all := map[string]api.PackageBits{}
	for _, p := range plans {
		positions := all[p.Fingerprint]
		for i := range packages {
			if p.installs[packages[i].PackageVersion()] {
				positions.Add(i)
			}
		}
		all[p.Fingerprint] = positions
	}
	delete(all, "")
	return all
}

// noneReady returns the error for an upgrade that no machine has planned.
func noneReady(d *Draft, r *DryRun) error {
	const named = 5
	var reasons []string
	for _, answer := range r.Answers {
		reasons = append(reasons, text.Some(answer.Members, answer.Agents, named)+": "+cmp.Or(answer.Problem, "apt would install nothing"))
	}
	if len(d.MayNotPatch) > 0 {
		reasons = append(reasons, text.Some(d.MayNotPatch, len(d.MayNotPatch), named)+": the agent may not change the system")
	}
	for _, reason := range slices.Sorted(maps.Keys(d.NotUpgraded)) {
		reasons = append(reasons, strings.Join(d.NotUpgraded[reason], ", ")+": "+reason)
	}
	for _, s := range d.Set.Skipped {
		reasons = append(reasons, s.URL+" is left out: "+s.Reason)
	}
	return api.Errorf(api.CodeConflict, "the machines are not ready for %s, and nothing was signed: %s", d.Set.Upgrade.To, strings.Join(reasons, "; ")).
		WithHint("remove the causes, scan the machines and approve again; on a slow link they need a longer --rehearse-within")
}
