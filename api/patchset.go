package api

import (
	"cmp"
	"io"
	"slices"
	"time"
)

// PatchesArtifact is the name of the artifact whose versions are the approved patch sets.
const PatchesArtifact = "patches"

// PatchSet is a set of package versions that an operator has approved, with the indexes
// of the package sources as they were then. It is the payload of a version of
// PatchesArtifact, so the operator's signature covers it.
type PatchSet struct {
	Frozen   time.Time      `json:"frozen"` // when the indexes were fetched
	Indexes  []FrozenIndex  `json:"indexes"`
	Packages []PatchPackage `json:"packages"`
	// Removals are the names of packages that machines may remove in order to install Packages.
	Removals []string `json:"removals,omitempty"`
	// RemoveUnused lets machines remove old kernels, and automatically installed packages that
	// only the replaced versions needed.
	RemoveUnused bool `json:"remove_unused,omitempty"`
	// RebootForServices makes RebootIfNeeded also restart a machine whose services still run replaced code after the
	// install.
	RebootForServices bool `json:"reboot_for_services,omitempty"`
	// Closed means that Packages also includes the new packages that the updates need. For a signed set
	// without it, machines take new packages from Indexes.
	Closed bool `json:"closed,omitempty"`
	// Skipped are package sources of the machines that are not in Indexes.
	Skipped []SkippedSource `json:"skipped,omitempty"`
	// Policy is the name of the policy that has approved the set; empty for a person.
	Policy string `json:"policy,omitempty"`
	// Base is the earlier set of Policy from which Indexes are taken, for a set between two dates. With CatchUp, the
	// set brings late machines to that patch day. Otherwise it is the remainder of Base, without the blocked versions.
	Base    string `json:"base,omitempty"`
	CatchUp bool   `json:"catch_up,omitempty"`
	// Passes has the IDs of the blocks in spite of which the set is approved. It is nil, not empty, if the approver
	// has not looked for blocks: a person's set then passes all that are older than its publication.
	Passes []string `json:"passes,omitzero"`
	// PassesIfExcluded has the IDs of the blocks that Policy passes only because a node has shown it an exclusion of their
	// culprit. That node may have invented it, so each node counts such a pass only if it has the exclusion itself.
	PassesIfExcluded []string `json:"passes_if_excluded,omitempty"`
	// Excepted has the names of the packages whose updates a person has excluded. The set then corrects an earlier one
	// that has them, and goes on when that one is rolled back.
	Excepted []string `json:"excepted,omitempty"`
	// Except has the patterns of the packages that Policy always leaves out. A machine holds them when RedFlag is removed.
	Except []string `json:"except,omitempty"`
	// TooNew lists the updates that were not old enough for Policy when Indexes were frozen. A catch-up needs it,
	// because the mesh forgets the age of a version that its source has replaced.
	TooNew []PackageVersion `json:"too_new,omitempty"`
	// Upgrade makes the set a release upgrade, which changes the package sources of machines and has no rollback. Indexes
	// are then those of the new release, and their key in a signed or proposed file is upgrade_indexes.
	Upgrade *ReleaseUpgrade `json:"upgrade,omitempty"`
}

// FrozenIndex is the signed index of a package source at one time. Its origin is the URL
// at which package managers request it. For apt, the URL ends with InRelease, or with Release if
// the source has no InRelease.
type FrozenIndex struct {
	Content
	// Signature is the signature of a Release file; its origin ends with Release.gpg. A Release without a
	// signature is an unsigned source, which is used only by machines that trust it anyway.
	Signature *Content `json:"signature,omitempty"`
	// Lists are the lists of packages that the index names.
	Lists []Content `json:"lists"`
	// Releases has the OSFacts.Release of the machines that may use the index; empty for all.
	Releases []string `json:"releases,omitempty"`
}

// PatchPackage is a version of a package, and the file that has it.
type PatchPackage struct {
	Name     string `json:"name"`
	Arch     string `json:"arch"`
	Version  string `json:"version"`
	Security bool   `json:"security,omitempty"`
	// Content is empty in a set that a machine has recorded of itself. It lacks the SHA-256 if
	// machines have to fetch the file from their package source.
	Content
}

// Limits of a PatchSet.
const (
	MaxPatchSet      = 16 << 20 // bytes, as JSON
	MaxPatchIndexes  = 256
	maxPatchPackages = 20_000
)

// ReadPatchSet decodes a patch set. It returns a CodeInvalid error for one that no machine
// can install, and ReadPatchSet reads MaxPatchSet bytes at most.
func ReadPatchSet(r io.Reader) (*PatchSet, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxPatchSet+1))
	if err != nil {
		return nil, err
	}
	if len(b) > MaxPatchSet {
		return nil, Errorf(CodeInvalid, "the patch set is larger than %s", Bytes(MaxPatchSet))
	}
	p := &PatchSet{}
	if err := p.Decode(b); err != nil {
		return nil, Errorf(CodeInvalid, "the patch set cannot be read: %v", err)
	}
	return p, p.Validate()
}

// Validate returns a CodeInvalid error if no machine can install the patch set.
func (p *PatchSet) Validate() error {
	if len(p.Removals) > maxPatchPackages || !allPackages(p.Removals) {
		return Errorf(CodeInvalid, "the removals that a patch set allows must be package names")
	}
	if len(p.Indexes) == 0 || len(p.Indexes) > MaxPatchIndexes || len(p.Packages) > maxPatchPackages {
		return Errorf(CodeInvalid, "a patch set has 1 to %d indexes and at most %d packages", MaxPatchIndexes, maxPatchPackages)
	}
	problems := []error{p.validateApproval(), p.validateUpgrade()}
	for _, i := range p.Indexes {
		if len(i.Origins) != 1 {
			return Errorf(CodeInvalid, "index %s has %d addresses", i.SHA256, len(i.Origins))
		}
	}
	for _, c := range p.IndexFiles() {
		if len(c.Origins) == 0 {
			return Errorf(CodeInvalid, "file %.64q of a repository has no address", c.SHA256)
		}
		problems = append(problems, c.Validate())
	}
	for _, x := range p.Packages {
		if !ValidPackage(x.Name) || (x.Arch != "" && !ValidPackage(x.Arch)) || !ValidPackageVersion(x.Version) {
			return Errorf(CodeInvalid, "%.130q %.130q of %.40q is not a package", x.Name, x.Version, x.Arch)
		}
		if x.SHA256 != "" {
			problems = append(problems, x.Validate())
		}
	}
	return cmp.Or(problems...)
}

func (p *PatchSet) validateApproval() error {
	switch {
	case p.Policy != "" && !ValidID(p.Policy), p.Base != "" && !ValidID(p.Base):
		return Errorf(CodeInvalid, "the policy or the base of the patch set is not a name")
	case p.CatchUp && (p.Policy == "" || p.Base == ""):
		return Errorf(CodeInvalid, "a catch-up needs a policy and a base")
	}
	return nil
}

func allPackages(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !ValidPackage(name) })
}

// Contents returns all files of the patch set that machines get through the mesh.
func (p *PatchSet) Contents() []Content {
	all := p.IndexFiles()
	for _, x := range p.Packages {
		if x.SHA256 != "" {
			all = append(all, x.Content)
		}
	}
	return all
}

// IndexFiles returns the files that list the contents of the package sources.
func (p *PatchSet) IndexFiles() (all []Content) {
	for _, i := range p.Indexes {
		if i.Signature != nil {
			all = append(all, *i.Signature)
		}
		all = append(append(all, i.Content), i.Lists...)
	}
	return all
}

// RebootPolicy says whether a machine restarts after the installation of a patch set.
type RebootPolicy string

// The reboot policies.
const (
	RebootNever    RebootPolicy = "never"
	RebootIfNeeded RebootPolicy = "if-needed" // a new kernel or a package needs it
	RebootAlways   RebootPolicy = "always"
)

// RebootPolicies lists the reboot policies.
var RebootPolicies = []RebootPolicy{RebootNever, RebootIfNeeded, RebootAlways}

// PatchDraftRequest freezes the package sources of some machines. The caller chooses the
// ID, and repeats the request until the draft is ready.
type PatchDraftRequest struct {
	ID string `json:"id"`
	// Selector selects the machines that will install the patch set.
	Selector Selector `json:"selector"`
	// Tested selects machines that have their updates already; nil for none.
	Tested *Selector `json:"tested,omitempty"`
	// Supplied are files of package sources that the nodes cannot fetch, each with its one origin. The caller has
	// uploaded them to the same node.
	Supplied []Content `json:"supplied,omitempty"`
	// Base is an approved set whose indexes the draft uses, instead of freezing the sources again.
	Base string `json:"base,omitempty"`
	// SameRelease keeps machines from the sources of another release of their distribution.
	SameRelease bool `json:"same_release,omitempty"`
	// Release is the codename of a release of Debian. The draft then has the sources that the machines would have after an
	// upgrade to it, and no packages: a rehearsal finds those.
	Release string `json:"release,omitempty"`
}

// PatchDraft is what an operator can approve: the frozen indexes, and all updates that the
// machines lack according to their last scans.
type PatchDraft struct {
	Ready bool `json:"ready"` // whether the draft is complete
	// Done and Total count the files that have to be fetched first.
	Done  int `json:"done"`
	Total int `json:"total"`

	Set PatchSet `json:"set"`
	// Pending has the machines that lack each package of Set, in the same order.
	Pending []PatchPending `json:"pending"`
	// Agents is the number of selected machines, and Unscanned of those without a scan.
	Agents    int `json:"agents"`
	Unscanned int `json:"unscanned"`
	// Failed lists some of the machines whose last scan failed. SelfUpgrading lists some of the machines
	// that install updates without approval.
	Failed        []string `json:"failed,omitempty"`
	SelfUpgrading []string `json:"self_upgrading,omitempty"`
	// Blind lists some of the machines that may lack updates which their scans do not show, each with the cause.
	Blind []string `json:"blind,omitempty"`
	// NoSafetyNet lists some of the online machines for each reason in their Readiness.NoSafetyNet,
	// and for each service in Readiness.NotEnabled.
	NoSafetyNet map[string][]string `json:"no_safety_net,omitempty"`
	// MayNotPatch lists the machines that lack the permission to install packages. They are in none of Groups.
	MayNotPatch []string `json:"may_not_patch,omitempty"`
	// Superseded lists updates that the package sources no longer have: newer ones have
	// replaced them since the machines were scanned.
	Superseded []string `json:"superseded,omitempty"`
	// NoFile lists updates for which no frozen source has a file: theirs is in Set.Skipped, or on a machine's own disk.
	NoFile []string `json:"no_file,omitempty"`
	// OldestNode is the oldest version among the nodes; empty if that is not known.
	OldestNode string `json:"oldest_node,omitempty"`
	// AheadOfNodes lists the updates of RedFlag's own package that are left out, because they may be newer than OldestNode.
	AheadOfNodes []string `json:"ahead_of_nodes,omitempty"`
	// OtherRelease lists the sources in Set that are for another release than that of some machines. With
	// PatchDraftRequest.SameRelease they are in Set.Skipped instead.
	OtherRelease []SkippedSource `json:"other_release,omitempty"`
	// Unsure lists the updates that are not known to be security updates, but whose source marks none, or whose
	// changelog is not fully known.
	Unsure []string `json:"unsure,omitempty"`
	// NotUpgraded lists some of the machines that cannot be upgraded to PatchDraftRequest.Release, for each reason. They
	// are in none of Groups.
	NotUpgraded map[string][]string `json:"not_upgraded,omitempty"`
	// Groups divides the selected machines into groups, largest first.
	Groups []PatchGroup `json:"groups,omitempty"`
}

// PatchGroup is a group of machines that have the same packages and package sources, and lack
// the same updates. A rehearsal on one of them therefore applies to all.
type PatchGroup struct {
	Agents int `json:"agents"`
	// Online lists some of the agents that are currently polling.
	Online []string `json:"online,omitempty"`
	// Example is one of the agents.
	Example string `json:"example"`
	// Members lists the first agents of the group.
	Members []string `json:"members"`
	// System is the operating system, such as "Debian GNU/Linux 12 (bookworm) amd64".
	System string `json:"system,omitempty"`
	// Fingerprint is that of the machines' scans.
	Fingerprint string `json:"fingerprint,omitempty"`
}

// PatchPending describes the machines that lack an update.
type PatchPending struct {
	Agents  int      `json:"agents"`
	OnHold  int      `json:"on_hold,omitempty"` // of these, with the package on hold
	Regions []string `json:"regions"`           // the regions of these machines
	// Excluded counts those of them on which the version is excluded. They are not in OnHold.
	Excluded int `json:"excluded,omitempty"`
	// Installed has some of the versions that the machines have. It is empty for a new package.
	Installed []string `json:"installed,omitempty"`
	// Since is when the mesh first saw the version.
	Since time.Time `json:"since,omitzero"`
	// Untested says that one of the machines in PatchDraftRequest.Tested lacks it too.
	Untested bool `json:"untested,omitempty"`
	// FixesCVE says that the nodes have read that the update fixes a CVE on one of the machines.
	FixesCVE bool `json:"fixes_cve,omitempty"`
	// SecuritySource says that a source in SettingSecuritySources offers the update.
	SecuritySource bool `json:"security_source,omitempty"`
	// Unchecked lists some of the machines that have a source of the package with PackageIndex.Unchecked. In a set
	// with Install.Confined, they keep the package back unless they can verify its signature.
	Unchecked []string `json:"unchecked,omitempty"`
	// For is the update that needs this package, if the package is in the set only for that reason.
	For string `json:"for,omitempty"`
	// BroughtBy lists the rollouts that together already bring the version to all of these machines, if there are such.
	BroughtBy []string `json:"brought_by,omitempty"`
}

// PatchSetStatus says how far the regions have the files of an approved patch set.
type PatchSetStatus struct {
	Version  string              `json:"version"`      // the version of the patch set
	Packages int                 `json:"packages"`     // the number of its packages
	Bytes    int64               `json:"bytes"`        // the size of their files
	Approved time.Time           `json:"approved"`     // when it was approved
	By       string              `json:"by,omitempty"` // the operator who approved it
	Regions  []PatchRegionStatus `json:"regions"`
}

// PatchRegionStatus counts the files of a patch set that a region has.
type PatchRegionStatus struct {
	Region string `json:"region"`
	Here   int    `json:"here"`  // the number of files that the region has
	Total  int    `json:"total"` // the number of files that it needs
	// Problem is why a file is missing, "" if none is or the nodes still work.
	Problem string `json:"problem,omitempty"`
}

// Complete reports whether all regions have all files.
func (s *PatchSetStatus) Complete() bool {
	for _, r := range s.Regions {
		if r.Here < r.Total {
			return false
		}
	}
	return len(s.Regions) > 0
}
