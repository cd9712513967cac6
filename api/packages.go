package api

import "time"

// PackageKind says what has installed a package.
type PackageKind string

// The kinds of packages.
const (
	PackageDeb     PackageKind = "deb"
	PackageRPM     PackageKind = "rpm"
	PackageImage   PackageKind = "image"   // a container image; its version is the digest
	PackagePayload PackageKind = "payload" // an artifact that a rollout has installed
)

// PackageKinds lists the kinds of packages.
var PackageKinds = []PackageKind{PackageDeb, PackageRPM, PackageImage, PackagePayload}

// Package is a piece of software that is installed on a machine.
type Package struct {
	Kind    PackageKind `json:"kind"`
	Name    string      `json:"name"`
	Version string      `json:"version"`
	Arch    string      `json:"arch,omitempty"`
	// Source is the source package from which it was built, if that has another name.
	Source string `json:"source,omitempty"`
}

// PackageUse counts the machines that have a package.
type PackageUse struct {
	Package
	Agents   int      `json:"agents"`
	Examples []string `json:"examples"` // the first of these agents
}

// PackageList is a page of installed packages, sorted by name. The counts are those of all pages.
type PackageList struct {
	Agents   int          `json:"agents"`   // selected
	Reported int          `json:"reported"` // of these, those that have reported their packages
	Matching int          `json:"matching"` // of these, those with one of the packages
	Items    []PackageUse `json:"items"`
	Next     string       `json:"next,omitempty"`
}

// PackageAgent is a machine with those of its packages that a request selects.
type PackageAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Changed  time.Time `json:"changed"` // when the machine last reported a change of any package
	Packages []Package `json:"packages"`
}
