package api

import "time"

// PackageKind says how a package was installed.
type PackageKind string

// The kinds of packages.
const (
	PackageDeb     PackageKind = "deb"
	PackageRPM     PackageKind = "rpm"
	PackageImage   PackageKind = "image"   // a container image; its version is the digest
	PackagePayload PackageKind = "payload" // an artifact that a rollout has installed
	// PackageSource marks a line of PackageLines that is no package: see Package.SourceEntry.
	PackageSource PackageKind = "source"
)

// PackageKinds lists the kinds of installed packages. A node may know more.
var PackageKinds = []PackageKind{PackageDeb, PackageRPM, PackageImage, PackagePayload}

// Package is a piece of software that is installed on a machine.
type Package struct {
	Kind    PackageKind `json:"kind"`
	Name    string      `json:"name"`
	Version string      `json:"version"`
	Arch    string      `json:"arch,omitempty"`
	// Source is the source package that this package was built from, if the names differ.
	Source string `json:"source,omitempty"`
	// SourceVersion is the version of the source package, if it differs from Version. A listing has it
	// only if the request names a source.
	SourceVersion string `json:"source_version,omitempty"`
}

// PackageUse counts the machines that have a package.
type PackageUse struct {
	Package
	Agents   int      `json:"agents"`
	Examples []string `json:"examples"` // the first few of these agents
}

// PackageList is a page of installed packages, sorted by name. The counts cover all pages.
type PackageList struct {
	Agents   int          `json:"agents"`   // agents that the request selects
	Reported int          `json:"reported"` // selected agents that have reported their packages
	Matching int          `json:"matching"` // reporting agents that have one of the packages
	Items    []PackageUse `json:"items"`
	Next     string       `json:"next,omitempty"`
	// Incomplete counts the selected agents that may have a package which the list lacks, by reason.
	// An agent can count for several. Later versions may add reasons.
	//
	//	not_scanned        no scan has listed the machine's images, or an engine has not answered
	//	no_package_manager the machine has none that RedFlag can read
	//	no_recent_scan     the machine's list may be older than EvidenceLife
	//	cut                the machine's list of packages or images has reached its limit
	//	no_source_version  the agent has not reported versions of sources, so those of the binaries were compared
	//	no_tag             the machine has a selected image only by digest, so no tag could be compared
	Incomplete map[string]int `json:"incomplete"`
}

// PackageAgent is a machine, together with its packages that match a request.
type PackageAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Changed  time.Time `json:"changed"` // when the machine last reported a change of any package
	Packages []Package `json:"packages"`
}
