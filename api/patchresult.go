package api

import (
	"strconv"
	"strings"
)

// PatchResult says what a patch set changes on one machine: what its package manager would
// do, for a rehearsal, or else what the machine has afterwards. Packages that are as the set
// has them are only counted.
type PatchResult struct {
	// Installed counts the packages that the machine got in the version of the set, or would
	// get, with those that are new on it.
	Installed int `json:"installed" cbor:"1,keyasint"`
	// Kept are updates of the set that the machine lacks, and that were left out. The machine is
	// as healthy as before.
	Kept []KeptPackage `json:"kept,omitempty" cbor:"2,keyasint,omitempty"`
	// Failed are updates of the set that were tried, and that the machine lacks.
	Failed []KeptPackage `json:"failed,omitempty" cbor:"3,keyasint,omitempty"`
	// Companions are packages outside of the set without which some in Kept cannot be installed:
	// if the set had them, the machine would install those too. Only a rehearsal has them.
	Companions []PackageChange `json:"companions,omitempty" cbor:"4,keyasint,omitempty"`
	// Removals are installed packages that go because the set allows it. A rehearsal also has those
	// that would have to go for some in Kept.
	Removals []PackageChange `json:"removals,omitempty" cbor:"5,keyasint,omitempty"`
	// Sources are package sources of the machine that were not used, with the reason.
	Sources []SkippedSource `json:"sources,omitempty" cbor:"6,keyasint,omitempty"`
	// Cut reports whether the lists are longer than MaxPatchNotes.
	Cut bool `json:"cut,omitempty" cbor:"7,keyasint,omitempty"`
	// Unused are old kernels and other packages that go because nothing needs them any more.
	Unused []PackageChange `json:"unused,omitempty" cbor:"8,keyasint,omitempty"`
}

// KeptPackage is an update that a machine did not install.
type KeptPackage struct {
	Name      string `json:"name" cbor:"1,keyasint"`
	Arch      string `json:"arch,omitempty" cbor:"2,keyasint,omitempty"`
	Installed string `json:"installed,omitempty" cbor:"3,keyasint,omitempty"`
	Version   string `json:"version" cbor:"4,keyasint"` // that of the set
	// Cause is for programs, and Reason for people.
	Cause  KeptCause `json:"cause" cbor:"5,keyasint"`
	Reason string    `json:"reason" cbor:"6,keyasint"`
}

// KeptCause is why a machine did not install an update.
type KeptCause string

// The causes. Later versions may have others.
const (
	KeptHold    KeptCause = "hold"    // an administrator of the machine keeps the package at its version
	KeptPin     KeptCause = "pin"     // a pin on the machine keeps the package at its version
	KeptNeeds   KeptCause = "needs"   // it needs packages that the set does not have, see Companions
	KeptRemoves KeptCause = "removes" // it would remove packages, see Removals
	KeptNewer   KeptCause = "newer"   // the machine has a newer version: something else upgrades it
	KeptSource  KeptCause = "source"  // the machine cannot use the package source that has it
	KeptOther   KeptCause = "other"
)

// PackageChange is a change of one package, whose Version is empty if it is removed.
type PackageChange struct {
	Name      string `json:"name" cbor:"1,keyasint"`
	Arch      string `json:"arch,omitempty" cbor:"2,keyasint,omitempty"`
	Installed string `json:"installed,omitempty" cbor:"3,keyasint,omitempty"` // empty for a new package
	Version   string `json:"version,omitempty" cbor:"4,keyasint,omitempty"`
	// For is a package of the set that needs the change.
	For string `json:"for,omitempty" cbor:"5,keyasint,omitempty"`
}

// SkippedSource is a package source that is not used.
type SkippedSource struct {
	URL    string `json:"url" cbor:"1,keyasint"`
	Reason string `json:"reason" cbor:"2,keyasint"`
	// Agents are machines that have the source, where many are asked.
	Agents []string `json:"agents,omitempty" cbor:"3,keyasint,omitempty"`
}

// KeptBack reports whether the execution left out updates of a patch set.
func (l *ExecutionLog) KeptBack() bool {
	return l != nil && l.Patches != nil && len(l.Patches.Kept) > 0
}

// Limits of a PatchResult, which is replicated.
const (
	MaxPatchNotes = 200 // entries of each list
	maxPatchText  = 300 // bytes of each reason
)

// Trim returns a copy of p within these limits.
func (p *PatchResult) Trim() *PatchResult {
	if p == nil {
		return nil
	}
	out := *p
	out.Cut = p.Cut || max(len(p.Kept), len(p.Failed), len(p.Companions), len(p.Removals), len(p.Unused), len(p.Sources)) > MaxPatchNotes
	out.Kept, out.Failed = trimKept(p.Kept), trimKept(p.Failed)
	out.Companions, out.Removals, out.Unused = trimChanges(p.Companions), trimChanges(p.Removals), trimChanges(p.Unused)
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

// clean returns the first limit bytes of a text of one line, without control characters.
func clean(s string, limit int) string {
	s = strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7F }), " ")
	return strings.ToValidUTF8(s[:min(len(s), limit)], "")
}

// ProposalArtifact is the artifact in a command of KindRehearsePatches. It is not
// PatchesArtifact, so that the history of patch sets has no rehearsals.
const ProposalArtifact = "proposal"

// ProposalVersion is the version in a command of KindRehearsePatches. It names a PatchSet that
// nobody has signed yet by its content, as JSON, which the nodes have.
func ProposalVersion(c Content) string { return c.SHA256 + "-" + strconv.FormatInt(c.Size, 10) }

// ParseProposal reads what ProposalVersion returns.
func ParseProposal(version string) (Content, error) {
	sum, text, _ := strings.Cut(version, "-")
	size, err := strconv.ParseInt(text, 10, 64)
	c := Content{SHA256: sum, Size: size}
	if err != nil || c.Validate() != nil || size > MaxPatchSet || ProposalVersion(c) != version {
		return c, Errorf(CodeInvalid, "%.130q does not name a proposed patch set", version).WithHint("it is made by redflag patches approve")
	}
	return c, nil
}
