package changelog

import (
	"archive/tar"
	"cmp"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/deb"
	"redflag/internal/distro/sources/pkgversion"
)

// ReadDeb reads the changelog of a Debian package. A package without one has no entries.
func ReadDeb(r io.Reader) (*Log, error) {
	p, err := deb.Open(r)
	if err != nil {
		return nil, fmt.Errorf("not a Debian package: %w", err)
	}
	name, version := p.Control["Package"], p.Control["Version"]
	source, sourceVersion, _ := strings.Cut(p.Control["Source"], " ") // NAME or NAME (VERSION)
	l := &Log{Kind: api.PackageDeb, Revision: revision, Version: version, Source: cmp.Or(source, name), SourceVersion: cmp.Or(strings.Trim(sourceVersion, "()"), version)}
	dir := "/usr/share/doc/" + name
	return l, p.Files(func(h *tar.Header, content io.Reader) (done bool, err error) {
		file := strings.TrimSuffix(h.Name, ".gz")
		packaging := file == dir+"/changelog.Debian"
		switch {
		case h.Typeflag == tar.TypeSymlink && file == dir:
			l.linkTo(h.Linkname)
			return true, nil
		case !packaging && file != dir+"/changelog": // native packages use this name; in others it is upstream's changelog
		case h.Typeflag == tar.TypeSymlink:
			l.linkTo(path.Dir(h.Linkname))
		default:
			l.readEntries(content)
		}
		return packaging, nil
	})
}

func (l *Log) linkTo(dir string) {
	if name := path.Base(dir); api.ValidPackage(name) {
		l.Link = name
	}
}

// debHeading matches "openssl (3.0.17-1~deb12u2) bookworm-security; urgency=medium".
var debHeading = regexp.MustCompile(`^\w[\w+.-]* \(([\w.+:~-]{1,128})\) [^;]*;(?i:.*urgency=(\w+))?`)

// readEntries reads a changelog up to its end or the first damaged part. Missing entries are detected later.
func (l *Log) readEntries(r io.Reader) {
	plain, release, err := bounded.Unpack(r)
	if err != nil {
		return
	}
	defer release()
	l.Entries, l.Cut, l.cves = nil, "", 0
	var it item
	err = bounded.Lines(bounded.Reader(plain, "its text", maxText), maxLine, func(line string) error {
		if m := debHeading.FindStringSubmatch(line); m != nil {
			l.Entries = append(l.Entries, Entry{Version: m[1], Severity: severities[strings.ToLower(m[2])]})
			it = item{}
		} else if n := len(l.Entries); n > 0 {
			l.readLine(&l.Entries[n-1], &it, line)
		}
		return l.full()
	})
	l.noteCut(err)
}

// DebFixes returns what a Debian package fixes for a machine that has the installed version.
func (l *Log) DebFixes(installed string) api.Fixes {
	if len(l.Kernel) > 0 {
		return l.kernelFixes(installed)
	}
	entries, whole := l.debSince(installed)
	return l.since(installed, pkgversion.Debian, entries, whole)
}

// debSince returns the entries after an installed version, and whether the list is complete.
func (l *Log) debSince(installed string) (entries []Entry, whole bool) {
	source, ok := l.sourceVersionOf(installed)
	if !ok {
		return l.Entries[:min(1, len(l.Entries))], false
	}
	for i, e := range l.Entries {
		// A backport such as 2.0-1~deb12u1 sorts before 2.0-1, and contains it.
		if !pkgversion.Debian(source, e.Version) || (strings.HasPrefix(source, e.Version+"~") && !l.has(source)) {
			return l.Entries[:i], true
		}
	}
	return l.Entries, false
}

func (l *Log) has(version string) bool {
	return slices.ContainsFunc(l.Entries, func(e Entry) bool { return e.Version == version })
}

var (
	// rebuild is the suffix of a package that was built again from the same source.
	rebuild = regexp.MustCompile(`\+b\d+$`)
	// debParts splits a version into epoch, upstream version and revision, with their separators.
	debParts = regexp.MustCompile(`(?s)^(\d+:)?(.*?)(-[^-]*)?$`)
)

// sourceVersionOf derives the source version of an installed package from how the two versions
// relate in this package: bsdutils 1:2.38.1-5 is built from util-linux 2.38.1-5, and libdevmapper
// 2:1.02.185-2 from lvm2 2.03.16-2.
func (l *Log) sourceVersionOf(installed string) (version string, ok bool) {
	const whole, epoch, upstream, revision = 0, 1, 2, 3
	split := func(v string) []string { return debParts.FindStringSubmatch(rebuild.ReplaceAllString(v, "")) }
	have, binary, source := split(installed), split(l.Version), split(l.SourceVersion)
	switch {
	case binary[whole] == source[whole]:
		return have[whole], true
	case strings.ReplaceAll(binary[whole], "-", "+") == source[whole]:
		return have[whole], true // a signed kernel or boot loader: only its newest entry has the plus
	case binary[upstream] == source[upstream]:
		return source[epoch] + have[upstream] + have[revision], true
	case binary[upstream] == have[upstream] && binary[revision] == source[revision]:
		return source[epoch] + source[upstream] + have[revision], true
	}
	return "", false
}
