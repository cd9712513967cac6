// Package pkgbase defines the base of a delta between packages: bytes that a machine reads from its installed
// files, and that a node derives from the package file.
//
// A base consists of a description of the package, and of its files without those for configuration. deb.go and rpm.go
// have the details. Stored deltas depend on this definition.
//
// The package must never take a path from anybody but the database of dpkg or rpm, or the package file.
package pkgbase

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"redflag/api"
)

// ErrChanged means that files differ from those that a Name describes.
var ErrChanged = errors.New("the files are not those of the package")

// Package is a version of a package.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Arch    string `json:"arch"`
	// RPM is false for a Debian package.
	RPM bool `json:"rpm,omitempty"`
}

func (p Package) valid() bool {
	return api.ValidPackage(p.Name) && api.ValidPackage(p.Arch) && api.ValidPackageVersion(p.Version)
}

// Of returns the package of a patch set.
func Of(p api.PatchPackage) Package {
	return Package{p.Name, p.Version, p.Arch, slices.ContainsFunc(p.Origins, func(url string) bool { return strings.HasSuffix(url, ".rpm") })}
}

// Name identifies a base.
type Name struct {
	Package
	// List is the SHA-256 of the list of files, or of the header of an RPM package. Two builds of a version differ in it.
	List string `json:"list"`
	// Slim leaves out documentation and translations, which many small systems do not install.
	Slim bool `json:"slim,omitempty"`
	// Without has the positions in the list of further files that are left out, in ascending order.
	Without []int `json:"without,omitempty"`
}

// maxWithout bounds Name.Without. Each such base costs a node a delta of its own.
const maxWithout = 16

// Validate returns a CodeInvalid error if n names no base.
func (n *Name) Validate() error {
	if !n.valid() || !api.ValidSHA256(n.List) || len(n.Without) > maxWithout {
		return api.Errorf(api.CodeInvalid, "the base of package %.100q is not valid", n.Name)
	}
	return nil
}

// optional are the directories that Name.Slim leaves out.
var optional = []string{"doc", "doc-base", "groff", "gtk-doc", "help", "info", "linda", "lintian", "locale", "man"}

func isOptional(file string) bool {
	rest, ok := strings.CutPrefix(file, "usr/share/")
	dir, _, _ := strings.Cut(rest, "/")
	return ok && slices.Contains(optional, dir)
}

// manifest describes a base.
type manifest struct {
	id      string            // for Name.List
	head    []byte            // the first part of the base
	files   map[string]string // the sums of the others, by their paths without the first slash
	newHash func() hash.Hash  // for these sums
}

func relative(file string) string { return path.Clean("/" + file)[1:] }

func sha256Of(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func (m *manifest) names() []string { return slices.Sorted(maps.Keys(m.files)) }

// adder takes the files of a base one by one.
type adder = func(*io.SectionReader) error

// each passes the base n to add. file passes one file of the list.
func (m *manifest) each(n *Name, add adder, file func(name string) error) error {
	if m.id != n.List {
		return ErrChanged
	}
	if err := add(io.NewSectionReader(bytes.NewReader(m.head), 0, int64(len(m.head)))); err != nil {
		return err
	}
	for i, name := range m.names() {
		if n.Slim && isOptional(name) || slices.Contains(n.Without, i) {
			continue
		}
		if err := file(name); err != nil {
			return err
		}
	}
	return nil
}
