// Package debbase defines the base of a delta between Debian packages: bytes that a machine reads from its installed
// files, and that a node derives from the package file.
//
// A base consists of the list of the package's files with their MD5 sums, its scripts and similar control files, and
// the files of the list. Configuration files are no part of it. Stored deltas depend on this definition.
//
// The package must never take a path from anybody but dpkg's database or the package file.
package debbase

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources/pkgversion"
)

// ErrChanged means that files differ from those that a Name describes.
var ErrChanged = errors.New("the files are not those of the package")

// Package is a version of a package.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Arch    string `json:"arch"`
}

// Name identifies a base.
type Name struct {
	Package
	// List is the SHA-256 of the list of files. Two builds of a version differ in it.
	List string `json:"list"`
	// Slim leaves out documentation and translations, which many small systems do not install.
	Slim bool `json:"slim,omitempty"`
	// Without has the positions in the list of further files that are left out, in ascending order.
	Without []int `json:"without,omitempty"`
}

const (
	// maxWithout bounds Name.Without. Each such base costs a node a delta of its own.
	maxWithout = 16
	// maxControl bounds a control file, in bytes.
	maxControl = 16 << 20
)

// Validate returns a CodeInvalid error if n names no base.
func (n *Name) Validate() error {
	if !api.ValidPackage(n.Name) || !api.ValidPackage(n.Arch) || !api.ValidPackageVersion(n.Version) || !api.ValidSHA256(n.List) || len(n.Without) > maxWithout {
		return api.Errorf(api.CodeInvalid, "the base of package %.100q is not valid", n.Name)
	}
	return nil
}

// controlFiles are the control files in a base. dpkg keeps them unchanged.
var controlFiles = []string{"config", "postinst", "postrm", "preinst", "prerm", "shlibs", "symbols", "templates", "triggers"}

// optional are the directories that Name.Slim leaves out.
var optional = []string{"doc", "doc-base", "groff", "gtk-doc", "help", "info", "linda", "lintian", "locale", "man"}

func isOptional(file string) bool {
	rest, ok := strings.CutPrefix(file, "usr/share/")
	dir, _, _ := strings.Cut(rest, "/")
	return ok && slices.Contains(optional, dir)
}

// list has the MD5 sums of a package's files, by their paths without the first slash.
type list map[string]string

func relative(file string) string { return path.Clean("/" + file)[1:] }

// parseList reads a file md5sums, without the files in conffiles.
func parseList(md5sums, conffiles string) list {
	l := list{}
	for line := range strings.Lines(md5sums) {
		if sum, file, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "  "); ok {
			l[relative(file)] = sum
		}
	}
	for line := range strings.Lines(conffiles) {
		if at := strings.IndexByte(line, '/'); at >= 0 { // a flag may come first
			delete(l, relative(strings.TrimSpace(line[at:])))
		}
	}
	return l
}

func (l list) files() []string { return slices.Sorted(maps.Keys(l)) }

// text returns the list in the form of md5sums, where most of the next version's sums are then found.
func (l list) text() string {
	var b strings.Builder
	for _, file := range l.files() {
		fmt.Fprintf(&b, "%s  %s\n", l[file], file)
	}
	return b.String()
}

func (l list) sum() string {
	sum := sha256.Sum256([]byte(l.text()))
	return hex.EncodeToString(sum[:])
}

// adder takes the files of a base one by one.
type adder = func(*io.SectionReader) error

// each passes the base n to add. file passes one file of the list.
func (l list) each(n *Name, control map[string]string, add adder, file func(name string) error) error {
	if l.sum() != n.List {
		return ErrChanged
	}
	text := []byte(l.text())
	for _, name := range controlFiles {
		text = append(text, control[name]...)
	}
	if err := add(io.NewSectionReader(bytes.NewReader(text), 0, int64(len(text)))); err != nil {
		return err
	}
	for i, name := range l.files() {
		if n.Slim && isOptional(name) || slices.Contains(n.Without, i) {
			continue
		}
		if err := file(name); err != nil {
			return err
		}
	}
	return nil
}

// release matches the version in the names of packages of which machines have several, such as kernels.
var release = regexp.MustCompile(`-[0-9]+\.[0-9]+\.[0-9]+(-[0-9]+)?`)

// Family returns the part of a name that successive kernels share. For other packages it returns the name.
func Family(name string) string { return release.ReplaceAllString(name, "-*") }

// NewestFirst orders the packages of a family by their versions.
func NewestFirst(a, b Package) int {
	switch {
	case pkgversion.Debian(b.Version, a.Version):
		return -1
	case pkgversion.Debian(a.Version, b.Version):
		return 1
	}
	return strings.Compare(b.Name, a.Name)
}
