package repomd

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"redflag/api"
)

const (
	// maxList bounds an unpacked list of packages, and maxPackage what it may say about one
	// package, in bytes.
	maxList    = 4 << 30
	maxPackage = 16 << 20
	// maxWindow bounds the memory that zstd may use, in bytes.
	maxWindow = 128 << 20
)

var errTooLong = errors.New("the list of packages is too long")

// Package is a package of a repository.
type Package struct {
	Name, Arch string
	Version    string // as dnf prints it: with the release, and with an epoch other than 0
	Source     string // the source package from which it was built
	File
}

// Spec returns the package in the form in which dnf finds exactly this one.
func (p *Package) Spec() string { return Spec(p.Name, p.Version, p.Arch) }

// Spec returns the form in which dnf finds exactly one package.
func Spec(name, version, arch string) string { return name + "-" + version + "." + arch }

// Packages calls each with the packages in a list of the kind KindPrimary, which may be
// compressed. It leaves out packages without a SHA-256, and those in other repositories.
func Packages(r io.Reader, each func(Package)) error {
	return elements(r, "package", func(e *element) {
		if p, ok := e.read(); ok {
			each(p)
		}
	})
}

// elements calls each for every XML element with the given name in a list, which may be compressed.
func elements[E any](r io.Reader, name string, each func(*E)) error {
	plain, done, err := Unpack(r)
	if err != nil {
		return fmt.Errorf("unpack the list of %ss: %w", name, err)
	}
	defer done()
	in := &meter{in: plain, total: maxList, part: maxPackage}
	for dec := xml.NewDecoder(in); ; {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the list of %ss: %w", name, err)
		}
		start, ok := token.(xml.StartElement)
		if !ok || start.Name.Local != name {
			continue
		}
		var e E
		if err := dec.DecodeElement(&e, &start); err != nil {
			return fmt.Errorf("read the list of %ss: %w", name, err)
		}
		each(&e)
		in.part = maxPackage
	}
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
	p := Package{Name: e.Name, Arch: e.Arch, Version: version, Source: e.Source, File: File{Path: e.Location.Href, SHA256: e.Checksum.Value, Size: e.Size.Package}}
	ok := api.ValidPackage(p.Name) && api.ValidPackage(p.Arch) && api.ValidPackageVersion(p.Version) &&
		e.Checksum.Type == "sha256" && api.ValidSHA256(p.SHA256) && p.Size > 0 &&
		e.Location.Base == "" && p.Path != "" && path.Clean("/"+p.Path) == "/"+p.Path && !strings.HasPrefix(p.Path, Dir+"/")
	return p, ok
}

// Unpack returns the plain text of a list of packages, whose first bytes say how it is
// compressed: with gzip, xz, bzip2, zstd or not at all. It does not limit the length of the text. The
// caller must call done afterwards.
func Unpack(r io.Reader) (plain io.Reader, done func(), err error) {
	in := bufio.NewReader(r)
	head, err := in.Peek(4)
	if err != nil {
		return nil, nil, err
	}
	done = func() {}
	switch {
	case strings.HasPrefix(string(head), "\x1f\x8b"):
		plain, err = gzip.NewReader(in)
	case string(head) == "\xfd7zX":
		plain, err = xz.NewReader(in)
	case strings.HasPrefix(string(head), "BZh"):
		plain = bzip2.NewReader(in)
	case string(head) == "\x28\xb5\x2f\xfd":
		z, problem := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if problem != nil {
			return nil, nil, problem
		}
		plain, done = z, z.Close
	default:
		plain = in
	}
	return plain, done, err
}

// meter is a reader that fails after a number of bytes in total, and in one part.
type meter struct {
	in          io.Reader
	total, part int64
}

// Read implements io.Reader.
func (m *meter) Read(b []byte) (int, error) {
	if m.total <= 0 || m.part <= 0 {
		return 0, errTooLong
	}
	n, err := m.in.Read(b)
	m.total, m.part = m.total-int64(n), m.part-int64(n)
	return n, err
}
