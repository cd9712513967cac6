package sources

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"path"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

// Package is a version of a package, as a list describes it.
type Package struct {
	Name, Arch, Version string
	// Source is the source package from which this one was built, if the list says so.
	Source string
	// Depends, Breaks and Provides list names of other packages. Breaks includes conflicts.
	Depends, Breaks, Provides []string
	// File is the path of the file below the root of the package source.
	File   string
	SHA256 string
	Size   int64
	// Variant and Phased are as in Offer.
	Variant string
	Phased  *int
}

// Limits of an unpacked list of packages, in bytes. Debian's main list has 50 MB, and its largest entry 76 kB.
const (
	maxList  = 2 << 30
	maxEntry = 4 << 20
)

// readList calls each for every package in an apt package list, which may be compressed. It leaves out
// packages without a SHA-256, which current apt refuses too.
func readList(r io.Reader, each func(Package)) error {
	plain, done, err := bounded.Unpack(r)
	if err != nil {
		return fmt.Errorf("unpack the list of packages: %w", err)
	}
	defer done()
	var p Package
	entry := bounded.Limit{Of: "one entry", Max: maxEntry}
	flush := func() {
		if p.valid() {
			each(p)
		}
		p = Package{}
		entry.Reset()
	}
	err = bounded.Lines(bounded.Reader(plain, "the list", maxList), maxLine, func(line string) error {
		if key, value, _ := strings.Cut(line, ":"); key == "" {
			flush()
		} else if entry.Use(len(line)+1) == nil {
			p.set(key, strings.Clone(strings.TrimSpace(value))) // a short value must not keep a long line in memory
		}
		return entry.Err()
	})
	if err != nil {
		return fmt.Errorf("read the list of packages: %w", err)
	}
	flush()
	return nil
}

// set reads one field of an entry.
func (p *Package) set(key, value string) {
	switch key {
	case "Package":
		p.Name, p.Source = value, cmp.Or(p.Source, value)
	case "Source": // may include the version, as in "glibc (2.36-9)"
		name, _, _ := strings.Cut(value, " ")
		p.Source = strings.Clone(name)
	case "Depends", "Pre-Depends":
		p.Depends = appendNames(p.Depends, value)
	case "Breaks", "Conflicts":
		p.Breaks = appendNames(p.Breaks, value)
	case "Provides":
		p.Provides = appendNames(p.Provides, value)
	case "Architecture":
		p.Arch = value
	case "Architecture-Variant":
		p.Variant = value
	case "Phased-Update-Percentage":
		if percent, err := strconv.Atoi(value); err == nil && percent >= 0 && percent < 100 {
			p.Phased = &percent
		}
	case "Version":
		p.Version = value
	case "Filename":
		p.File = value
	case "SHA256":
		p.SHA256 = value
	case "Size":
		p.Size, _ = strconv.ParseInt(value, 10, 64) // valid refuses 0
	}
}

// appendNames adds the packages of a relation such as "libc6 (>= 2.34), python3:any | pypy3".
func appendNames(names []string, relation string) []string {
	for one := range strings.FieldsFuncSeq(relation, func(r rune) bool { return r == ',' || r == '|' }) {
		one = strings.TrimSpace(one)
		if end := strings.IndexAny(one, " (:"); end >= 0 {
			one = one[:end]
		}
		names = append(names, strings.Clone(one))
	}
	return names
}

// maxFile is the maximum length of a path in a package source, in bytes.
const maxFile = 1 << 10

func (p *Package) valid() bool {
	_, err := url.Parse("http://localhost/" + p.File)
	return err == nil && len(escaper.Replace(p.File)) <= maxFile && api.ValidPackage(p.Name) && api.ValidPackage(p.Arch) && api.ValidPackageVersion(p.Version) &&
		api.ValidSHA256(p.SHA256) && p.Size > 0 && p.File != ""
}

func debRoot(index string) string {
	if root, _, ok := strings.Cut(index, "/dists/"); ok {
		return root + "/"
	}
	return strings.TrimSuffix(index[:strings.LastIndexByte(index, '/')+1], "./")
}

// urls returns the possible URLs of a file in an apt source. If the source has no "dists" directory, the
// index can be in the directory that paths are relative to, or in a subdirectory of it.
func urls(index, file string) []string {
	root, file := debRoot(index), strings.TrimPrefix(path.Clean("/"+file), "/")
	own := root + escaper.Replace(file)
	for dir := path.Dir(file); dir != "." && !strings.Contains(index, "/dists/"); dir = path.Dir(dir) {
		if above, ok := strings.CutSuffix(root, "/"+dir+"/"); ok && !strings.HasSuffix(above, "/") {
			return []string{above + "/" + escaper.Replace(file), own}
		}
	}
	return []string{own}
}

// escaper escapes a file name as apt does in requests. S3 reads a plus as a space.
var escaper = strings.NewReplacer("%", "%25", "+", "%2b", " ", "%20")
