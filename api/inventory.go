package api

import (
	"strings"
	"time"
	"unicode/utf8"
)

// OSFacts describes the operating system of a machine.
type OSFacts struct {
	ID      string `json:"id" cbor:"1,keyasint"`                          // such as debian
	Version string `json:"version,omitempty" cbor:"2,keyasint,omitempty"` // such as 12
	Name    string `json:"name,omitempty" cbor:"3,keyasint,omitempty"`    // for display
	Kernel  string `json:"kernel,omitempty" cbor:"4,keyasint,omitempty"`  // the release of the running kernel
	Arch    string `json:"arch" cbor:"5,keyasint"`
	// Codename is that of the release of Debian or Ubuntu which the system is or is derived from, such as bookworm.
	Codename string `json:"codename,omitempty" cbor:"6,keyasint,omitempty"`
}

// PackageUpdate is an available update of a package of the operating system.
type PackageUpdate struct {
	Name      string `json:"name" cbor:"1,keyasint"`
	Installed string `json:"installed,omitempty" cbor:"2,keyasint,omitempty"`
	Candidate string `json:"candidate" cbor:"3,keyasint"`
	Security  bool   `json:"security,omitempty" cbor:"4,keyasint,omitempty"`
	// Held says that an administrator of the machine keeps the package at its version.
	Held bool `json:"held,omitempty" cbor:"5,keyasint,omitempty"`
	// Auto says that the package was installed because another one needs it.
	Auto bool   `json:"auto,omitempty" cbor:"6,keyasint,omitempty"`
	Arch string `json:"arch,omitempty" cbor:"7,keyasint,omitempty"` // such as amd64 or all
	// URL, SHA256 and Size (bytes) name the file that the package manager would fetch.
	URL    string `json:"url,omitempty" cbor:"8,keyasint,omitempty"`
	SHA256 string `json:"sha256,omitempty" cbor:"9,keyasint,omitempty"`
	Size   int64  `json:"size,omitempty" cbor:"10,keyasint,omitempty"`
	// Kept says why the package manager would not install the update.
	Kept KeptCause `json:"kept_back,omitempty" cbor:"11,keyasint,omitempty"`
	// Vendor names the package source, in the form of SettingSecuritySources, if that source does not say which of its
	// updates are security updates.
	Vendor string `json:"vendor,omitempty" cbor:"12,keyasint,omitempty"`
	// NeedsExcluded is set if the update cannot be installed without a package that is excluded on the machine. It is
	// one of the Packages of that exclusion.
	NeedsExcluded string `json:"needs_excluded,omitempty" cbor:"13,keyasint,omitempty"`
}

// New reports whether the package is not installed: another update needs it, such as a new
// kernel. Inventory.Pending does not count it.
func (u *PackageUpdate) New() bool { return u.Installed == "" }

// Cause returns why the update is kept back, or "". A stored scan may have only Held.
func (u *PackageUpdate) Cause() KeptCause {
	if u.Kept == "" && u.Held {
		return KeptHold
	}
	return u.Kept
}

// PackageIndex is a signed index of a package source, with the lists that the machine uses.
type PackageIndex struct {
	// URL is that of the signed file: InRelease for apt, repomd.xml for dnf.
	URL string `json:"url" cbor:"1,keyasint"`
	// Lists are the names of the lists of packages in that file, such as
	// main/binary-amd64/Packages. dnf has none.
	Lists []string `json:"lists,omitempty" cbor:"2,keyasint,omitempty"`
	// Unchecked says that the machine accepts packages from the source without a signature, as with gpgcheck=0 or
	// trusted=yes.
	Unchecked bool `json:"unchecked,omitempty" cbor:"3,keyasint,omitempty"`
}

// SourceStatus says whether a scan had recent lists of one package source.
type SourceStatus struct {
	Name string `json:"name" cbor:"1,keyasint"`
	// Error is empty for a source that is refreshed. Otherwise it says why not, if possible in the package manager's words.
	Error string `json:"error,omitempty" cbor:"2,keyasint,omitempty"`
}

// Inventory is the result of a scan of a machine.
type Inventory struct {
	At        time.Time   `json:"at" cbor:"1,keyasint"` // the agent's clock
	OS        OSFacts     `json:"os" cbor:"2,keyasint"`
	Artifacts []Installed `json:"artifacts,omitempty" cbor:"3,keyasint,omitempty"`
	// Manager is the machine's package manager; empty if it has none.
	Manager string `json:"manager,omitempty" cbor:"4,keyasint,omitempty"`
	// Refreshed is when the machine last refreshed the oldest of its package lists. Updates
	// published later may not be in Updates.
	Refreshed time.Time       `json:"refreshed,omitzero" cbor:"5,keyasint,omitzero"`
	Updates   []PackageUpdate `json:"updates,omitempty" cbor:"6,keyasint,omitempty"`
	// Pending counts the installed packages that have an update, and Security those with a
	// security update. They include packages that Updates leaves out.
	Pending  int `json:"pending" cbor:"7,keyasint"`
	Security int `json:"security" cbor:"8,keyasint"`
	// Problem says why the package manager could not be queried, see Unknown.
	Problem string `json:"problem,omitempty" cbor:"9,keyasint,omitempty"`
	// Sources are the hosts from which the package manager fetches, as in Origins.
	Sources []string `json:"sources,omitempty" cbor:"10,keyasint,omitempty"`
	// Indexes are those of the machine's package sources.
	Indexes []PackageIndex `json:"indexes,omitempty" cbor:"11,keyasint,omitempty"`
	// Reboot says why the machine should restart, "" if it need not: a newer kernel is
	// installed, for example.
	Reboot string `json:"reboot,omitempty" cbor:"12,keyasint,omitempty"`
	// Services run code that has been replaced on the disk, until they restart.
	Services []string `json:"services,omitempty" cbor:"13,keyasint,omitempty"`
	// Images are the container images that the machine's engines have, if the agent may ask
	// them.
	Images []MachineImage `json:"images,omitempty" cbor:"14,keyasint,omitempty"`
	// Failed is when the last scan failed, if it did. All other fields except Problem then come from
	// the last successful scan, and At is zero if there was none. Nodes set Failed.
	Failed time.Time `json:"failed,omitzero" cbor:"20,keyasint,omitzero"`
	// SelfUpgrades names the programs that install updates on the machine without approval, such as
	// "unattended-upgrades, snapd".
	SelfUpgrades string `json:"self_upgrades,omitempty" cbor:"21,keyasint,omitempty"`
	// Fingerprint is the same on machines that have the same packages in the same versions.
	Fingerprint string `json:"fingerprint,omitempty" cbor:"22,keyasint,omitempty"`
	// Blind says why the package manager cannot see all security updates, although it has answered.
	Blind Caveat `json:"blind,omitzero" cbor:"23,keyasint,omitzero"`
	// ImagesUnknown says that a container engine has not answered, so Images may lack some. ServicesUnknown says that
	// the agent may not examine all services, so Services may lack some.
	ImagesUnknown   bool `json:"images_unknown,omitempty" cbor:"24,keyasint,omitempty"`
	ServicesUnknown bool `json:"services_unknown,omitempty" cbor:"25,keyasint,omitempty"`
	// SourceStatus has each package source, those with an error first.
	SourceStatus []SourceStatus `json:"source_status,omitempty" cbor:"26,keyasint,omitempty"`
	// StaysUp says that the machine would leave out a reboot: it may not reboot, or would not come back as it is.
	StaysUp bool `json:"stays_up,omitempty" cbor:"27,keyasint,omitempty"`
}

// Unknown reports whether the machine may lack updates that i does not list, because its
// package manager did not answer the last scan. Such a machine never counts as up to date.
func (i *Inventory) Unknown() bool { return i.Problem != "" }

// SetProblem records why the package manager did not answer. A text too long for Trim is truncated with "…".
func (i *Inventory) SetProblem(err error) {
	const mark = "…"
	if i.Problem = err.Error(); len(i.Problem) > maxInventoryReason {
		i.Problem = strings.ToValidUTF8(i.Problem[:maxInventoryReason-len(mark)], "") + mark
	}
}

// MachineImage is a container image on a machine.
type MachineImage struct {
	// Name is the registry, the repository and the tag, such as docker.io/library/debian:12.
	Name   string `json:"name" cbor:"1,keyasint"`
	Digest string `json:"digest" cbor:"2,keyasint"` // such as sha256:…
}

// Limits of what the cluster keeps per machine.
const (
	MaxUpdates       = 512
	MaxArtifacts     = 64
	maxImages        = 100
	maxSourceHosts   = 32
	maxIndexes       = 32
	maxIndexLists    = 32 // for each index
	maxServices      = 64
	maxInventoryText = 128
	maxFileURL       = 512
	maxSourceError   = 400
	// maxInventoryReason limits Problem and Reboot, in bytes.
	maxInventoryReason = 1024
	// maxUpdatesText is the limit of all texts of Updates together, in bytes. An inventory
	// has to fit into one log entry.
	maxUpdatesText = 160 << 10
)

// Trim returns a copy of i within these limits. Security updates are kept first.
func (i *Inventory) Trim() *Inventory {
	if i == nil {
		return nil
	}
	out := *i
	for _, s := range []*string{&out.OS.ID, &out.OS.Version, &out.OS.Name, &out.OS.Kernel, &out.OS.Arch, &out.OS.Codename, &out.Manager, &out.SelfUpgrades, &out.Fingerprint} {
		*s = head(*s)
	}
	for _, s := range []*string{&out.Problem, &out.Reboot, &out.Blind.Reason} {
		*s = strings.ToValidUTF8((*s)[:min(len(*s), maxInventoryReason)], "")
	}
	out.Blind.Cause = CaveatCause(head(string(out.Blind.Cause)))
	out.Artifacts, out.Updates, out.Indexes = nil, nil, nil
	out.Sources, out.Services = heads(i.Sources, maxSourceHosts), heads(i.Services, maxServices)
	for _, x := range i.Indexes[:min(len(i.Indexes), maxIndexes)] {
		if len(x.URL) <= maxInventoryText*2 { // a part of an address is useless
			out.Indexes = append(out.Indexes, PackageIndex{URL: strings.ToValidUTF8(x.URL, ""), Lists: heads(x.Lists, maxIndexLists), Unchecked: x.Unchecked})
		}
	}
	for _, a := range i.Artifacts[:min(len(i.Artifacts), MaxArtifacts)] {
		a.Name, a.Version, a.SHA256, a.Previous = head(a.Name), head(a.Version), head(a.SHA256), head(a.Previous)
		out.Artifacts = append(out.Artifacts, a)
	}
	out.SourceStatus = nil
	for _, s := range i.SourceStatus[:min(len(i.SourceStatus), maxIndexes)] {
		out.SourceStatus = append(out.SourceStatus, SourceStatus{Name: clean(s.Name, maxInventoryText), Error: clean(s.Error, maxSourceError)})
	}
	out.Images = nil
	for _, image := range i.Images[:min(len(i.Images), maxImages)] {
		out.Images = append(out.Images, MachineImage{Name: head(image.Name), Digest: head(image.Digest)})
	}
	out.Pending, out.Security = max(0, out.Pending), max(0, out.Security)
	left := maxUpdatesText
	for _, security := range []bool{true, false} {
		for _, u := range i.Updates {
			if u.Security != security || len(out.Updates) == MaxUpdates {
				continue
			}
			u = u.trim()
			left -= len(u.Name) + len(u.Installed) + len(u.Candidate) + len(u.Arch) + len(u.URL) + len(u.SHA256) + len(u.Kept) + len(u.Vendor) + len(u.NeedsExcluded)
			if left < 0 {
				return &out
			}
			out.Updates = append(out.Updates, u)
		}
	}
	return &out
}

// trim returns u within the limits. Without its whole address or hash, a file is left out.
func (u PackageUpdate) trim() PackageUpdate {
	u.Name, u.Installed, u.Candidate, u.Arch = head(u.Name), head(u.Installed), head(u.Candidate), head(u.Arch)
	u.Kept = KeptCause(head(string(u.Kept)))
	u.Vendor = clean(u.Vendor, maxInventoryText)
	u.NeedsExcluded = clean(u.NeedsExcluded, maxPatchText)
	if len(u.URL) > maxFileURL || !utf8.ValidString(u.URL) {
		u.URL = ""
	}
	if !ValidSHA256(u.SHA256) || u.Size < 0 {
		u.SHA256, u.Size = "", 0
	}
	return u
}

func heads(all []string, most int) (out []string) {
	for _, s := range all[:min(len(all), most)] {
		out = append(out, head(s))
	}
	return out
}

func head(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxInventoryText)], "")
}

// OutdatedArtifact is an artifact that some machines have in an older version than
// the newest that is signed for them.
type OutdatedArtifact struct {
	Name      string `json:"name"`
	Installed string `json:"installed"`
	Newest    string `json:"newest"` // the newest published version
	Agents    int    `json:"agents"`
	// Example is one of these agents.
	Example string `json:"example"`
}

// ValidPackage reports whether a command can name the operating system package s: a
// letter or digit, then up to 127 letters, digits, '.', '_', '+' and '-'.
func ValidPackage(s string) bool { return ValidID(s) && s[0] != '_' && s[0] != '+' }

// ValidPackageVersion reports whether s can be the version of such a package: the
// same characters, and ':', '~' and '^' after the first.
func ValidPackageVersion(s string) bool {
	return len(s) <= MaxIDLength && s != "" && ValidPackage(s[:1]+strings.Map(func(r rune) rune {
		if strings.ContainsRune(":~^", r) {
			return -1
		}
		return r
	}, s[1:]))
}
