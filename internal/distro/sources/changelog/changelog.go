// Package changelog reads which CVEs the versions of a package fix, from the changelog in a .deb or
// .rpm file and from the advisories of a repository.
//
// It must never conclude that a version is vulnerable: a changelog only says what was fixed.
package changelog

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/internal/distro/sources/repomd"
)

// Limits for one changelog. A longer one is treated as truncated. A kernel's changelog has several megabytes and
// thousands of CVEs.
const (
	maxText    = 32 << 20 // bytes
	maxLine    = 64 << 10 // bytes
	maxEntries = 1000
	maxCVEs    = 20_000
)

// revision rises when the readers find more in the same file.
const revision = 1

// Log is the history of one version of a package. Nodes store it.
type Log struct {
	Kind    api.PackageKind `cbor:"1,keyasint"`
	Version string          `cbor:"2,keyasint"`
	// Source and SourceVersion name the source package of a Debian package. The versions in Entries
	// are those of the source package.
	Source        string  `cbor:"3,keyasint,omitempty"`
	SourceVersion string  `cbor:"4,keyasint,omitempty"`
	Entries       []Entry `cbor:"5,keyasint,omitempty"` // the newest first
	Advisories    []Entry `cbor:"6,keyasint,omitempty"`
	// Link names the package that has the changelog, if this package contains only a link to it.
	Link string `cbor:"7,keyasint,omitempty"`
	// Unread means that the package could not be read, so the log has only Advisories.
	Unread bool `cbor:"8,keyasint,omitempty"`
	// Revision is that of the readers that made the log.
	Revision int `cbor:"9,keyasint,omitempty"`
	// Cut names the limit at which reading has ended, if any.
	Cut string `cbor:"10,keyasint,omitempty"`
	// Kernel has the entries of the kernel that one of Ubuntu's metapackages installs; see UbuntuKernel.
	Kernel []Entry `cbor:"11,keyasint,omitempty" json:",omitempty"`

	cves int // number of CVEs in all entries, counted while reading
}

// Entry is what a changelog or an advisory says about one version.
type Entry struct {
	Version  string          `cbor:"1,keyasint"`
	Severity api.FixSeverity `cbor:"2,keyasint,omitempty"`
	CVEs     []string        `cbor:"3,keyasint,omitempty"`
	Security bool            `cbor:"4,keyasint,omitempty"` // set for a security advisory
	// Reverted lists those of the CVEs that the entry names where it speaks of a revert.
	Reverted []string `cbor:"5,keyasint,omitempty"`
}

// Final reports whether reading the package again would add nothing.
func (l *Log) Final() bool {
	if _, _, ok := l.UbuntuKernel(); ok {
		return len(l.Kernel) > 0
	}
	return !l.Unread && l.Revision >= revision && (l.Link == "" || len(l.Entries) > 0)
}

// Outdated reports whether the current readers may find more CVEs in the package's own changelog. A linked
// changelog does not count, because the package that has it may not be available again.
func (l *Log) Outdated() bool { return l.Revision < revision && l.Link == "" && len(l.Entries) > 0 }

// Advised reports whether a security advisory applies to an RPM package in the installed version.
func (l *Log) Advised(installed string) bool {
	return slices.ContainsFunc(l.Advisories, func(e Entry) bool { return e.Security && pkgversion.RPM(installed, e.Version) })
}

// since returns the fixes in the advisories and in entries, which are the entries after the installed version.
// whole means that none of these entries is missing.
func (l *Log) since(installed string, older pkgversion.Order, entries []Entry, whole bool) (fixes api.Fixes) {
	var found api.Fixes
	named := map[string]bool{}    // up to the installed version
	reverted := map[string]bool{} // by the latest of these mentions
	if whole {
		for _, e := range slices.Backward(l.Entries[len(entries):]) {
			for _, id := range e.CVEs {
				named[id], reverted[id] = true, false
			}
			note(reverted, e.Reverted)
		}
	}
	advised := map[string]bool{} // an advisory is the distribution's word that the installed version lacks a fix
	for _, e := range entries {
		if len(e.CVEs) > 0 { // without CVEs, the urgency is not about security
			found.CVEs, found.Severity = append(found.CVEs, e.CVEs...), found.Severity.Max(e.Severity)
		}
	}
	for _, e := range l.Advisories {
		if older(installed, e.Version) {
			found.CVEs, found.Severity = append(found.CVEs, e.CVEs...), found.Severity.Max(e.Severity)
			whole = whole || len(l.Entries) == 0 // SUSE's changelogs name no versions, so its advisories count instead
			note(advised, e.CVEs)
		} else {
			note(named, e.CVEs)
		}
	}
	found.NamedAgain = slices.DeleteFunc(slices.Clone(found.CVEs), func(id string) bool { return !named[id] || reverted[id] || advised[id] })
	switch {
	case strings.HasPrefix(l.Source, ubuntuMeta):
		found.Incomplete = "Ubuntu names the kernel's CVEs in its package linux-modules, which the nodes have not read"
	case l.Unread:
		found.Incomplete = "the nodes could read the advisories, but not the changelog"
	case whole:
	case l.Cut != "":
		found.Incomplete = "the changelog was read only in part: " + l.Cut
	case len(l.Entries) > 0:
		found.Incomplete = "the changelog does not reach back to the installed version"
	case l.Link != "":
		found.Incomplete = "the changelog is in the package " + l.Link
	default:
		found.Incomplete = "the package has no changelog"
	}
	fixes.Add(found)
	return fixes
}

func note(set map[string]bool, ids []string) {
	for _, id := range ids {
		set[id] = true
	}
}

// Advise adds an advisory that is resolved by version of an RPM package, unless version is newer than l.Version.
func (l *Log) Advise(version string, a *repomd.Advisory) {
	if pkgversion.RPM(l.Version, version) || len(l.Advisories) == maxEntries {
		return
	}
	e := Entry{Version: version, Security: a.Security, CVEs: l.findCVEs(strings.Join(a.References, "\n"))}
	if a.Security {
		e.Severity = severities[strings.ToLower(a.Severity)]
		if len(e.CVEs) == 0 {
			e.CVEs = l.findCVEs(a.Text)
		}
	}
	l.Advisories = append(l.Advisories, e)
}

// severities maps the severity names of Debian, Red Hat and SUSE.
var severities = map[string]api.FixSeverity{
	"low": api.FixLow, "medium": api.FixMedium, "moderate": api.FixMedium, "high": api.FixHigh, "important": api.FixHigh,
	"critical": api.FixCritical, "emergency": api.FixCritical,
}

// full returns an error if the log takes no further entry.
func (l *Log) full() error {
	switch {
	case len(l.Entries) == maxEntries:
		return fmt.Errorf("it %w of %d entries", bounded.ErrExceeded, maxEntries)
	case l.cves == maxCVEs:
		return fmt.Errorf("it %w of %d CVEs", bounded.ErrExceeded, maxCVEs)
	}
	return nil
}

// noteCut records why reading has ended, if that is a limit.
func (l *Log) noteCut(err error) {
	if errors.Is(err, bounded.ErrExceeded) {
		l.Cut = err.Error()
	}
}
