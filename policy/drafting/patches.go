package drafting

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/excluded"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/net/failover"
	"redflag/internal/wire/ownversion"
	"redflag/publish"
)

// Approval approves updates of the operating system: it freezes the package sources, selects
// updates, signs them as a patch set, and waits until every region has the files.
type Approval struct {
	Client   *api.Client
	Machines api.Selector  // the machines whose updates are approved
	Tested   *api.Selector // updates that these machines still lack are left out; may be nil
	Rule     publish.PatchRule
	// CVEs limits the rule to the updates that fix one of these CVEs.
	CVEs []string
	// Unsure is set by Draft to the number of updates for which the nodes cannot tell whether they fix the CVEs.
	Unsure int
	// SameRelease leaves out the sources for another release than a machine's own, as Policy and Rule.Security do.
	SameRelease bool
	// Remove are the names of packages that machines may remove for the updates.
	Remove []string
	// KeepUnused keeps old kernels, and packages that only the replaced versions needed.
	KeepUnused bool
	// RebootForServices is that of api.PatchSet.
	RebootForServices bool
	// Keyrings are files with keys of package sources, in addition to this machine's keys. Origins fetches
	// the index directly from sources whose key is unknown; nil disables this. ConfirmedOnly leaves out
	// the sources for which, after these checks, only a node vouches.
	Keyrings      []string
	Origins       *http.Client
	ConfirmedOnly bool
	// Private are the repositories that want a token or a password. Origins fetches their metadata for the
	// nodes, and each machine fetches their packages itself.
	Private []repomd.Address
	// Within is how long machines may take to rehearse.
	Within time.Duration
	// Cache is a directory for the lists of package sources.
	Cache string
	// Progress is called with the number of files that are fetched in a step.
	Progress func(step string, done, total int64)
	// Policy is the name of the policy that approves; empty for a person. A policy leaves out blocked versions.
	Policy string
	// Base is nil unless the policy approves from the indexes of an earlier set.
	Base *Base
	// Exclusions is set by Draft to those in force for any of Machines.
	Exclusions []api.Exclusion

	blocks   []api.PatchBlock
	barred   map[suspect]string // the ID of the block
	supplied []api.Content      // the metadata of Private
	supplier string             // the server that has them
	offered  *offered
	updates  []update // all updates that the machines lack
}

// Draft is what an operator can approve.
type Draft struct {
	api.PatchDraft

	Sources []Source `json:"sources"`
	// Left counts the updates that the rule leaves out, and LeftOut lists them.
	Left    int      `json:"left"`
	LeftOut []string `json:"left_out,omitempty"`
	// Stopped lists those of them that the rule would select, but that the distribution has stopped.
	Stopped []string `json:"stopped,omitempty"`
	// Phased lists the selected updates that the distribution gives only to some machines so far, with their share.
	Phased []string `json:"phased,omitempty"`
	// Unknown lists the updates that the node named but that no package source has.
	Unknown []string `json:"unknown,omitempty"`
	// NoFix lists the updates that a scan reports as security updates but no package source marks as such.
	NoFix []string `json:"no_fix,omitempty"`
	// ByChangelog lists the updates that are selected as security updates only because of what the nodes have read.
	ByChangelog []string `json:"by_changelog,omitempty"`
	// BySource lists those that are selected only because the nodes say that api.SettingSecuritySources has their source.
	BySource []string `json:"by_source,omitempty"`
	// Unmatched lists the patterns of the rule that match no package of the machines.
	Unmatched []string `json:"unmatched,omitempty"`
	// Blocked has the blocks for which updates are left out, and Passed those in spite of which they are approved. The
	// Versions of each are these updates.
	Blocked []api.PatchBlock `json:"blocked,omitempty"`
	Passed  []api.PatchBlock `json:"passed,omitempty"`
	// Excluded has the exclusions for which updates are left out. The Packages of each are these updates.
	Excluded []api.Exclusion `json:"excluded,omitempty"`
}

// drop removes packages from a draft, and returns them.
func (d *Draft) drop(unwanted func(api.PatchPackage) bool) (dropped []api.PatchPackage) {
	packages, pending := []api.PatchPackage{}, []api.PatchPending{}
	for i, p := range d.Set.Packages {
		if unwanted(p) {
			dropped = append(dropped, p)
			continue
		}
		packages = append(packages, p)
		pending = append(pending, d.Pending[i])
	}
	d.Set.Packages, d.Pending = packages, pending
	return dropped
}

// Draft freezes the package sources and returns the updates that the rule selects. It takes
// versions and files from the sources: what nodes and machines say is only a hint where to look.
func (a *Approval) Draft(ctx context.Context) (*Draft, error) {
	if err := a.Rule.Validate(); err != nil {
		return nil, err
	}
	for _, name := range a.Remove {
		if !api.ValidPackage(name) {
			return nil, api.Errorf(api.CodeInvalid, "%.130q is not the name of a package", name).WithHint("name each package that may be removed, without a pattern or an architecture")
		}
	}
	if err := a.findFixes(ctx); err != nil {
		return nil, err
	}
	if a.Rule.Security {
		// A changelog can make a security update. If some stay unread, the draft names them in Unsure.
		_, _ = a.awaitChangelogs(ctx, url.Values{"security": {"true"}})
	}
	if err := a.readBlocks(ctx); err != nil {
		return nil, err
	}
	var err error
	if a.Exclusions, err = excluded.List(ctx, a.Client, a.Machines); err != nil {
		return nil, err
	}
	var d api.PatchDraft
	err = failover.Do(ctx, a.Client, func() (err error) {
		d, err = a.request(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := &Draft{PatchDraft: d}
	if out.Sources, err = a.readSources(ctx, &out.Set); err != nil {
		return nil, err
	}
	if err := a.bar(); err != nil {
		return nil, err
	}
	a.lookUp(out)
	out.Set.Removals, out.Set.RemoveUnused, out.Set.Closed = a.Remove, !a.KeepUnused, true
	out.Set.RebootForServices = a.RebootForServices
	out.Set.Except = nil
	if a.Policy != "" { // a person leaves a package out only once
		out.Set.Except = a.Rule.Except
	}
	if a.Base == nil {
		now := time.Now()
		out.Set.TooNew = a.tooNew(out, now)
		out.Set.Excepted = a.excepted(out)
		a.Rule.Select(&out.PatchDraft, now)
		out.Unmatched = a.unmatched(ctx)
	} else {
		a.selectFromBase(out)
	}
	for _, p := range out.drop(a.stopped) {
		out.Stopped = append(out.Stopped, p.Name+" "+p.Version)
	}
	a.dropExcluded(out)
	a.dropBlocked(out)
	a.complete(&out.PatchDraft)
	a.account(out)
	out.NoFile = a.withoutOmitted(out.NoFile)
	out.Unknown = a.withoutOmitted(out.Unknown)
	out.AheadOfNodes = a.withoutOmitted(slices.Compact(out.AheadOfNodes))
	out.Unsure = slices.DeleteFunc(a.withoutOmitted(out.Unsure), func(name string) bool { // only those that the rule may have missed
		return !a.Rule.Security || slices.ContainsFunc(out.Set.Packages, func(p api.PatchPackage) bool { return p.Name == name })
	})
	irrelevant := func(name string) bool {
		return !a.Rule.Security || !slices.ContainsFunc(out.Set.Packages, func(p api.PatchPackage) bool { return p.Name == name })
	}
	out.ByChangelog = slices.DeleteFunc(slices.Compact(out.ByChangelog), irrelevant)
	out.BySource = slices.DeleteFunc(slices.Compact(out.BySource), irrelevant)
	return out, nil
}

// request asks a node for a draft. The node has no say in who approves it, in whether it is a release upgrade,
// nor in the indexes of a base.
func (a *Approval) request(ctx context.Context) (api.PatchDraft, error) {
	req := api.PatchDraftRequest{Selector: a.Machines, Tested: a.Tested, SameRelease: a.SameRelease || a.Policy != "" || a.Rule.Security}
	if a.Base.catchesUp() {
		req.Selector.Agents = a.Base.Late
	}
	if a.Base == nil {
		if err := a.supply(ctx); err != nil {
			return api.PatchDraft{}, err
		}
		req.Supplied = a.supplied
	} else {
		req.Base = a.Base.Name
	}
	d, err := publish.RequestPatchDraft(ctx, a.Client, req, func(done, total int64) { a.Progress("indexes", done, total) })
	a.supplier = a.Client.Server()
	d.Set.Upgrade = nil
	d.Set.Policy = a.Policy
	d.Set.Base = req.Base
	d.Set.CatchUp = a.Base.catchesUp()
	if a.Base != nil {
		d.Set.Frozen = a.Base.Set.Frozen
		d.Set.Indexes = a.Base.Set.Indexes
		d.Set.Skipped = a.Base.Set.Skipped
		d.Set.TooNew = a.Base.Set.TooNew
	}
	return d, err
}

// lookUp replaces the node's packages in a draft by those of the package sources.
func (a *Approval) lookUp(d *Draft) {
	hints, pending := d.Set.Packages, d.Pending
	d.Set.Packages, d.Pending, a.updates = []api.PatchPackage{}, []api.PatchPending{}, nil
	for i, hint := range hints {
		if ownversion.IsAhead(hint.Name, hint.Version, d.OldestNode) { // a node that names no version has not left it out
			d.AheadOfNodes = append(d.AheadOfNodes, hint.Name+" "+hint.Version)
			continue
		}
		found := a.offered.find(hint)
		if len(found) == 0 {
			d.Unknown = append(d.Unknown, hint.Name+" "+hint.Version)
			continue
		}
		u := update{hint, pending[i]}
		if len(a.updates) > 0 && a.updates[len(a.updates)-1].is(hint) { // for another variant of the architecture
			continue
		}
		// Only the nodes read changelogs and settings. As with CVEs, their answer selects a package but not its file.
		u.Security = a.offered.security(found[0], hint.Security, u.pending.Installed)
		if u.pending.FixesCVE && !u.Security {
			u.Security, d.ByChangelog = true, append(d.ByChangelog, hint.Name)
		}
		if u.pending.SecuritySource && !u.Security {
			u.Security = true
			d.BySource = append(d.BySource, hint.Name)
		}
		if hint.Security && !u.Security {
			d.NoFix = append(d.NoFix, hint.Name)
		}
		a.updates = append(a.updates, u)
		a.include(&d.PatchDraft, u)
	}
}

// Wait returns when all regions have the files of a set, or when one of them cannot get a file.
func (a *Approval) Wait(ctx context.Context, version string) (api.PatchSetStatus, error) {
	return publish.WaitPatchSet(ctx, a.Client, version, func(done, total int64) { a.Progress("regions", done, total) })
}
