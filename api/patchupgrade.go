package api

import (
	"crypto/sha256"
	"encoding/json"
	"regexp"
	"slices"
)

// ReleaseUpgrade is the step from one release of Debian to the next.
type ReleaseUpgrade struct {
	From string `json:"from"` // the codename of the release that machines have, such as bookworm
	To   string `json:"to"`   // the codename of the release that they get, such as trixie
	// Plans has the packages that each kind of machine has planned in the rehearsal, by the fingerprint of its scan.
	// Only prices use it.
	Plans map[string]PackageBits `json:"plans,omitempty"`
}

// codename is strict, because agents write codenames into the package sources of their machines.
var codename = regexp.MustCompile(`^[a-z]{2,32}$`)

func (p *PatchSet) validateUpgrade() error {
	u := p.Upgrade
	switch {
	case u == nil:
		return nil
	case !codename.MatchString(u.From) || !codename.MatchString(u.To) || u.From == u.To:
		return Errorf(CodeInvalid, "%.40q and %.40q are not the codenames of two releases", u.From, u.To)
	case p.Policy != "" || p.Base != "":
		return Errorf(CodeInvalid, "a policy cannot approve a release upgrade")
	case !p.Closed:
		return Errorf(CodeInvalid, "a release upgrade must list its new packages too")
	}
	return nil
}

// patchSetFile is a PatchSet as agents get it. The indexes of a release upgrade have a key of their own. Signed sets
// have this form, and a reader that ignores Upgrade finds no indexes, so it cannot install a part of such a set.
type patchSetFile struct {
	PatchSet

	// UpgradeIndexes replaces Indexes in a release upgrade.
	UpgradeIndexes []FrozenIndex `json:"upgrade_indexes,omitempty"`
}

// Encode returns the file that is signed or proposed. Except for a release upgrade, that is the set's plain JSON.
func (p *PatchSet) Encode() ([]byte, error) {
	file := patchSetFile{PatchSet: *p}
	if p.Upgrade != nil {
		file.UpgradeIndexes = p.Indexes
		file.Indexes = []FrozenIndex{}
	}
	return json.Marshal(file)
}

// Decode reverses Encode. Unlike ReadPatchSet, it neither limits nor validates the set.
func (p *PatchSet) Decode(b []byte) error {
	var file patchSetFile
	if err := json.Unmarshal(b, &file); err != nil {
		return err
	}
	if file.Upgrade != nil {
		file.Indexes = file.UpgradeIndexes
	}
	*p = file.PatchSet
	return nil
}

// UpgradePlan is all that apt would do on one machine for a release upgrade.
type UpgradePlan struct {
	// Install has the packages that the machine would install or upgrade.
	Install PackageKeys `json:"install,omitempty" cbor:"1,keyasint,omitempty"`
	// Remove has the names of the packages that it would remove.
	Remove []string `json:"remove,omitempty" cbor:"2,keyasint,omitempty"`
	// Edited has the configuration files that were edited on the machine, and whose packages it would upgrade.
	Edited []EditedFile `json:"edited,omitempty" cbor:"3,keyasint,omitempty"`
	// Cut means that Install or Remove is incomplete, because the plan is too large for a report.
	Cut bool `json:"cut,omitempty" cbor:"4,keyasint,omitempty"`
	// MoreEdited means that Edited is incomplete, for the same reason.
	MoreEdited bool `json:"more_edited,omitempty" cbor:"5,keyasint,omitempty"`
}

// EditedFile is a configuration file that differs from its default.
type EditedFile struct {
	Path    string `json:"path" cbor:"1,keyasint"`    // its absolute path
	Package string `json:"package" cbor:"2,keyasint"` // the name of the package that has brought it
	Default string `json:"default" cbor:"3,keyasint"` // the MD5 of what the installed version has brought, in hex
}

// Limits of an UpgradePlan, in bytes. A report has to fit into one entry of the log.
const (
	maxPlanInstall = 8000 * packageKeySize
	maxPlanRemove  = 32 << 10
	maxPlanEdited  = 8 << 10
)

func (p *UpgradePlan) trim() *UpgradePlan {
	if p == nil {
		return nil
	}
	out := &UpgradePlan{
		Install: p.Install[:min(len(p.Install), maxPlanInstall)],
		Remove:  firstLines(p.Remove, maxPlanRemove),
		Edited:  firstEdited(p.Edited, maxPlanEdited),
	}
	out.Cut = p.Cut || len(out.Install) < len(p.Install) || len(out.Remove) < len(p.Remove)
	out.MoreEdited = p.MoreEdited || len(out.Edited) < len(p.Edited)
	return out
}

// firstLines returns as many texts as fit into room bytes, each as a single line.
func firstLines(all []string, room int) (out []string) {
	const framing = 3
	for _, text := range all {
		line := clean(text, maxPatchText)
		room -= len(line) + framing
		if room < 0 {
			break
		}
		out = append(out, line)
	}
	return out
}

// firstEdited returns as many files as fit into room bytes.
func firstEdited(all []EditedFile, room int) (out []EditedFile) {
	const framing = 13
	for _, f := range all {
		f = EditedFile{Path: clean(f.Path, maxPatchText), Package: clean(f.Package, maxPatchText), Default: clean(f.Default, maxPatchText)}
		room -= len(f.Path) + len(f.Package) + len(f.Default) + framing
		if room < 0 {
			break
		}
		out = append(out, f)
	}
	return out
}

// PackageKeys names thousands of package versions in little space, for a reader who has the package lists. Each takes
// eight bytes: the start of the SHA-256 of "NAME ARCH VERSION", with the architecture that the list states.
type PackageKeys []byte

const packageKeySize = 8

func packageKey(v PackageVersion) string {
	sum := sha256.Sum256([]byte(v.Name + " " + v.Arch + " " + v.Version))
	return string(sum[:packageKeySize])
}

// Add adds a version that k does not have yet.
func (k *PackageKeys) Add(v PackageVersion) { *k = append(*k, packageKey(v)...) }

// Merge appends the complete keys of other.
func (k *PackageKeys) Merge(other PackageKeys) {
	*k = append(*k, other[:other.Len()*packageKeySize]...)
}

// Len returns the number of versions.
func (k *PackageKeys) Len() int { return len(*k) / packageKeySize }

// Matcher returns a function that reports whether k has a version.
func (k *PackageKeys) Matcher() func(PackageVersion) bool {
	keys := map[string]bool{}
	for key := range slices.Chunk(*k, packageKeySize) {
		keys[string(key)] = true
	}
	return func(v PackageVersion) bool { return keys[packageKey(v)] }
}
