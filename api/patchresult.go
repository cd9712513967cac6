package api

import (
	"strconv"
	"strings"
)

// PatchResult says what a patch set changes on one machine. For a rehearsal it describes what the
// package manager would do; otherwise it describes the outcome. Packages that end up at the set's
// version are counted but not listed.
type PatchResult struct {
	// Installed counts the packages that the machine installed, or would install, at the set's
	// version, including packages that are new to the machine.
	Installed int `json:"installed" cbor:"1,keyasint"`
	// Kept lists the set's updates that the machine lacks and did not try to install. The machine is
	// as healthy as before.
	Kept []KeptPackage `json:"kept,omitempty" cbor:"2,keyasint,omitempty"`
	// Failed lists the set's updates that the machine tried to install and still lacks.
	Failed []KeptPackage `json:"failed,omitempty" cbor:"3,keyasint,omitempty"`
	// Companions are packages outside the set that some updates in Kept depend on. If the set included
	// them, the machine would install those updates too. Only a rehearsal reports companions.
	Companions []PackageChange `json:"companions,omitempty" cbor:"4,keyasint,omitempty"`
	// Removals are installed packages that are removed because the set allows it. A rehearsal also lists
	// the packages that would have to be removed to install updates in Kept.
	Removals []PackageChange `json:"removals,omitempty" cbor:"5,keyasint,omitempty"`
	// Sources are package sources of the machine that were not used, with the reason.
	Sources []SkippedSource `json:"sources,omitempty" cbor:"6,keyasint,omitempty"`
	// Cut reports whether a list was truncated to MaxPatchNotes entries.
	Cut bool `json:"cut,omitempty" cbor:"7,keyasint,omitempty"`
	// Unused are old kernels and other packages that are removed because nothing needs them any more.
	Unused []PackageChange `json:"unused,omitempty" cbor:"8,keyasint,omitempty"`
	// Tried says whether the machine runs the set: it has one of its packages at the set's version, and has not left
	// out a restart for its kernel. A stored result may not say.
	Tried *bool `json:"tried,omitempty" cbor:"9,keyasint,omitempty"`
	// Saves says that the machine saves the packages that it replaces, for a rollback. Unsaved are those that it
	// cannot save; their Version is the installed one. Other packages return only if a source still has them.
	// Without Saves, a rehearsal lists in Unsaved what a rollback would not undo, added packages too.
	Saves   bool          `json:"saves,omitempty" cbor:"10,keyasint,omitempty"`
	Unsaved []KeptPackage `json:"unsaved,omitempty" cbor:"11,keyasint,omitempty"`
	// Versions is nil for a rehearsal and for a rollback, and can be nil in a stored result.
	Versions *PatchVersions `json:"versions,omitempty" cbor:"12,keyasint,omitempty"`
	// Unhealthy names a service or a health check that an earlier change has broken, and that still fails. Such a
	// machine proves nothing.
	Unhealthy string `json:"unhealthy,omitempty" cbor:"13,keyasint,omitempty"`
	// Unchanged means that the command had nothing to do: the machine has neither installed nor restarted.
	Unchanged bool `json:"unchanged,omitempty" cbor:"14,keyasint,omitempty"`
	// Skipped means that the set has succeeded without becoming the machine's current one, so a rollback undoes an
	// earlier set. The machine may have made a restart that it owed.
	Skipped bool `json:"skipped,omitempty" cbor:"15,keyasint,omitempty"`
	// Upgrade is the plan that the rehearsal of a release upgrade has found.
	Upgrade *UpgradePlan `json:"upgrade,omitempty" cbor:"16,keyasint,omitempty"`
}

// KeptPackage is an update that a machine did not install.
type KeptPackage struct {
	Name      string `json:"name" cbor:"1,keyasint"`
	Arch      string `json:"arch,omitempty" cbor:"2,keyasint,omitempty"`
	Installed string `json:"installed,omitempty" cbor:"3,keyasint,omitempty"`
	Version   string `json:"version" cbor:"4,keyasint"` // the version in the set
	// Cause is for programs, and Reason for people.
	Cause  KeptCause `json:"cause" cbor:"5,keyasint"`
	Reason string    `json:"reason" cbor:"6,keyasint"`
}

// KeptCause is why a machine did not install an update.
type KeptCause string

// The causes. Later versions may add more.
const (
	KeptHold     KeptCause = "hold"     // an administrator of the machine keeps the package at its version
	KeptPin      KeptCause = "pin"      // a pin on the machine keeps the package at its version
	KeptNeeds    KeptCause = "needs"    // the update needs packages that are not in the set, or in no source; see Companions
	KeptRemoves  KeptCause = "removes"  // the update would remove packages; see Removals
	KeptNewer    KeptCause = "newer"    // the machine has a newer version: something else upgrades the package
	KeptSource   KeptCause = "source"   // the machine cannot use the package source that offers the update
	KeptPhased   KeptCause = "phased"   // the distribution offers the update only to some machines so far
	KeptExcluded KeptCause = "excluded" // an exclusion keeps the version from the machine
	KeptOther    KeptCause = "other"
)

// Words returns the cause as people read it.
func (c KeptCause) Words() string {
	switch c {
	case KeptHold:
		return "on hold"
	case KeptPin:
		return "pinned"
	case KeptNeeds:
		return "blocked by a dependency"
	case KeptPhased:
		return "phased"
	case KeptExcluded:
		return "excluded"
	default:
		return "kept back"
	}
}

// PackageChange is a change to one package. Version is empty if the package is removed.
type PackageChange struct {
	Name      string `json:"name" cbor:"1,keyasint"`
	Arch      string `json:"arch,omitempty" cbor:"2,keyasint,omitempty"`
	Installed string `json:"installed,omitempty" cbor:"3,keyasint,omitempty"` // empty for a new package
	Version   string `json:"version,omitempty" cbor:"4,keyasint,omitempty"`   // the new version; empty for a removal
	// For is a package of the set that needs the change.
	For string `json:"for,omitempty" cbor:"5,keyasint,omitempty"`
}

// SkippedSource is a package source that is not used.
type SkippedSource struct {
	URL    string `json:"url" cbor:"1,keyasint"` // the address of the source
	Reason string `json:"reason" cbor:"2,keyasint"`
	// Agents lists machines that have the source, when the result covers many machines.
	Agents []string `json:"agents,omitempty" cbor:"3,keyasint,omitempty"`
}

// KeptBack reports whether the execution left out updates of a patch set.
func (l *ExecutionLog) KeptBack() bool {
	return l != nil && l.Patches != nil && len(l.Patches.Kept) > 0
}

// Size limits for a PatchResult, because it is replicated.
const (
	MaxPatchNotes = 200 // entries of each list
	maxPatchText  = 300 // bytes of each reason
)

// Trim returns a copy of p that fits within MaxPatchNotes and maxPatchText.
func (p *PatchResult) Trim() *PatchResult {
	if p == nil {
		return nil
	}
	out := *p
	out.Cut = p.Cut || max(len(p.Kept), len(p.Failed), len(p.Companions), len(p.Removals), len(p.Unused), len(p.Unsaved), len(p.Sources)) > MaxPatchNotes
	out.Kept, out.Failed, out.Unsaved = trimKept(p.Kept), trimKept(p.Failed), trimKept(p.Unsaved)
	out.Companions, out.Removals, out.Unused = trimChanges(p.Companions), trimChanges(p.Removals), trimChanges(p.Unused)
	out.Versions = p.Versions.trim()
	out.Upgrade = p.Upgrade.trim()
	out.Unhealthy = clean(p.Unhealthy, maxPatchText)
	out.Sources = nil
	for _, s := range p.Sources[:min(len(p.Sources), MaxPatchNotes)] {
		out.Sources = append(out.Sources, SkippedSource{URL: clean(s.URL, maxPatchText), Reason: clean(s.Reason, maxPatchText)})
	}
	return &out
}

func trimKept(all []KeptPackage) (out []KeptPackage) {
	for _, k := range all[:min(len(all), MaxPatchNotes)] {
		out = append(out, KeptPackage{
			Name: head(k.Name), Arch: head(k.Arch), Installed: head(k.Installed), Version: head(k.Version),
			Cause: KeptCause(head(string(k.Cause))), Reason: clean(k.Reason, maxPatchText),
		})
	}
	return out
}

func trimChanges(all []PackageChange) (out []PackageChange) {
	for _, c := range all[:min(len(all), MaxPatchNotes)] {
		out = append(out, PackageChange{Name: head(c.Name), Arch: head(c.Arch), Installed: head(c.Installed), Version: head(c.Version), For: head(c.For)})
	}
	return out
}

// clean returns s as a single line without control characters, of at most limit bytes. Of a longer one it leaves out the
// middle: programs often name the cause last.
func clean(s string, limit int) string {
	const gap = " … "
	s = strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7F }), " ")
	if half := (limit - len(gap)) / 2; len(s) > limit {
		s = s[:half] + gap + s[len(s)-half:]
	}
	return strings.ToValidUTF8(s, "")
}

// ProposalArtifact is the artifact in a command of KindRehearsePatches. It differs from
// PatchesArtifact so that rehearsals do not appear in the history of patch sets.
const ProposalArtifact = "proposal"

// ProposalVersion returns the version for a command of KindRehearsePatches. The version identifies an
// unsigned PatchSet by the hash and size of its JSON, which the nodes have.
func ProposalVersion(c Content) string { return c.SHA256 + "-" + strconv.FormatInt(c.Size, 10) }

// ParseProposal is the inverse of ProposalVersion.
func ParseProposal(version string) (Content, error) {
	sum, text, _ := strings.Cut(version, "-")
	size, err := strconv.ParseInt(text, 10, 64)
	c := Content{SHA256: sum, Size: size}
	if err != nil || c.Validate() != nil || size > MaxPatchSet || ProposalVersion(c) != version {
		return c, Errorf(CodeInvalid, "%.130q does not name a proposed patch set", version).WithHint("proposals are created by redflag patches approve")
	}
	return c, nil
}
