package repomd

import (
	"io"
	"path"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

// Package is a package of a repository.
type Package struct {
	Name, Arch string
	Version    string // as dnf prints it: with the release, and with an epoch other than 0
	Source     string // the source package from which it was built
	File
}

// Spec returns the package in the form in which dnf finds exactly this one.
func (p *Package) Spec() string { return Spec(p.Name, p.Version, p.Arch) }

// Memory estimates the bytes that a reader needs to keep the package.
func (p *Package) Memory() int {
	return bounded.Size(p.Name, p.Arch, p.Version, p.Source, p.Path, p.SHA256, p.SHA512)
}

// Spec returns the form in which dnf finds exactly one package.
func Spec(name, version, arch string) string { return name + "-" + version + "." + arch }

// Packages calls each with the packages in a list of the kind KindPrimary, which may be
// compressed. It leaves out packages without a SHA-256 or SHA-512, and those on other servers.
func Packages(r io.Reader, each func(Package)) error {
	return elements(r, "package", func(e *element) {
		if p, ok := e.read(); ok {
			each(p)
		}
	})
}

// element is a package in the list.
type element struct {
	Name    string `xml:"name"`
	Arch    string `xml:"arch"`
	Version struct {
		Epoch   string `xml:"epoch,attr"`
		Version string `xml:"ver,attr"`
		Release string `xml:"rel,attr"`
	} `xml:"version"`
	Checksum checksum `xml:"checksum"`
	Size     struct {
		Package int64 `xml:"package,attr"`
	} `xml:"size"`
	Location location `xml:"location"`
	Source   string   `xml:"format>sourcerpm"`
}

// fullVersion returns a version as dnf prints it.
func fullVersion(epoch, version, release string) string {
	if epoch != "" && epoch != "0" {
		version = epoch + ":" + version
	}
	return version + "-" + release
}

func (e *element) read() (Package, bool) {
	version := fullVersion(e.Version.Epoch, e.Version.Version, e.Version.Release)
	p := Package{Name: e.Name, Arch: e.Arch, Version: version, Source: e.Source, File: File{Path: e.Location.Href, Size: e.Size.Package}}
	ok := api.ValidPackage(p.Name) && api.ValidPackage(p.Arch) && api.ValidPackageVersion(p.Version) &&
		p.setSum(e.Checksum) && p.Size > 0 && e.Location.Base == "" && validPath(p.Path)
	return p, ok
}

// validPath reports whether a package can be at this path. Amazon Linux has all packages above their
// repository, in ../../../../blobstore. No package may pass for the metadata of any repository.
func validPath(file string) bool {
	above := strings.HasPrefix(file, "../") && strings.HasSuffix(file, ".rpm") && path.Clean(file) == file
	return (above || file != "" && path.Clean("/"+file) == "/"+file) && !strings.Contains("/"+file, "/"+Dir+"/")
}
