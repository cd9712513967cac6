package changelog

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/rpmfile"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/pkgversion"
)

// rpmHeading finds the version in "Name <address> - 1:3.0.7-27" and "Name <address> [5.14.0-427.el9]".
var rpmHeading = regexp.MustCompile(`[ >\[]-?(\d[\w.+:~^-]{0,127})\]?\s*$`)

// ReadRPM adds the entries of the changelog in an RPM package. An entry without a version belongs
// to the next version that was built.
func (l *Log) ReadRPM(r io.Reader) error {
	h, err := rpmfile.Read(r)
	if errors.Is(err, rpmfile.ErrTooLarge) {
		return fmt.Errorf("the header of the package %w of %s", bounded.ErrExceeded, api.Bytes(rpmfile.MaxHeader))
	}
	if err != nil {
		return err
	}
	names, texts := h.Strings(rpmfile.ChangelogNames, maxEntries), h.Strings(rpmfile.ChangelogTexts, maxEntries)
	l.Revision = revision
	version, versioned := l.Version, false
	for i := 0; i < min(len(names), len(texts)) && l.full() == nil; i++ {
		if m := rpmHeading.FindStringSubmatch(names[i]); m != nil {
			version, versioned = strings.Clone(m[1]), true
		}
		l.Entries = append(l.Entries, l.rpmEntry(version, texts[i]))
	}
	if l.noteCut(l.full()); !versioned {
		l.Entries = nil
	}
	return nil
}

// rpmEntry reads the text of an entry. A CVE that several of its lines name counts once.
func (l *Log) rpmEntry(version, text string) Entry {
	e, it, before := Entry{Version: version}, item{}, l.cves
	for line := range strings.SplitSeq(text, "\n") {
		l.readLine(&e, &it, line)
	}
	cut := l.cves == maxCVEs
	slices.Sort(e.CVEs)
	slices.Sort(e.Reverted)
	if e.CVEs, e.Reverted = slices.Compact(e.CVEs), slices.Compact(e.Reverted); !cut {
		l.cves = before + len(e.CVEs)
	}
	return e
}

// distTag matches the part of a release that most changelogs leave out: they write 25.1 for 25.el9_3.1.
var distTag = regexp.MustCompile(`\.(el|fc|amzn)\d+(_\d+)?`)

// RPMFixes returns what an RPM package fixes for a machine that has the installed version.
func (l *Log) RPMFixes(installed string) api.Fixes {
	entries, whole := l.rpmSince(installed)
	return l.since(installed, pkgversion.RPM, entries, whole)
}

// rpmSince returns the entries after an installed version, and whether the list is complete.
func (l *Log) rpmSince(installed string) (entries []Entry, whole bool) {
	installed = distTag.ReplaceAllString(installed, "")
	for i, e := range l.Entries {
		if !pkgversion.Below(pkgversion.RPM, installed, distTag.ReplaceAllString(e.Version, "")) {
			return l.Entries[:i], true
		}
	}
	return l.Entries, false
}
