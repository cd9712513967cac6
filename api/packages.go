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
)

// PackageKinds lists the kinds above. A node may know more.
var PackageKinds = []PackageKind{PackageDeb, PackageRPM, PackageImage, PackagePayload}

// Package is a piece of software that is installed on a machine.
type Package struct {
	Kind    PackageKind `json:"kind"`
	Name    string      `json:"name"`
	Version string      `json:"version"`
	Arch    string      `json:"arch,omitempty"`
	// Source is the source package that this package was built from, if the names differ.
	Source string `json:"source,omitempty"`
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
}

// PackageAgent is a machine, together with its packages that match a request.
type PackageAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Changed  time.Time `json:"changed"` // when the machine last reported a change of any package
	Packages []Package `json:"packages"`
}
