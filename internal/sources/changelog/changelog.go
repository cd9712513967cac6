// Package changelog reads which CVEs the versions of a package fix, from the changelog in a .deb or
// .rpm file and from the advisories of a repository.
//
// It must never conclude that a version is vulnerable: a changelog only says what was fixed.
package changelog

import (
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources/pkgversion"
	"redflag/internal/sources/repomd"
)

// Limits for one changelog. A longer one is treated as truncated. A kernel's changelog has several megabytes and
// thousands of CVEs.
const (
	maxText    = 32 << 20 // bytes
	maxEntries = 1000
	maxCVEs    = 20_000
)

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

	cves int // number of CVEs in all entries, counted while reading
}

// Entry is what a changelog or an advisory says about one version.
type Entry struct {
	Version  string          `cbor:"1,keyasint"`
	Severity api.FixSeverity `cbor:"2,keyasint,omitempty"`
	CVEs     []string        `cbor:"3,keyasint,omitempty"`
}

// since returns the fixes in the advisories and in entries, which are the entries after the installed version.
// whole means that none of these entries is missing.
func (l *Log) since(installed string, older pkgversion.Order, entries []Entry, whole bool) (fixes api.Fixes) {
	var found api.Fixes
	for _, e := range entries {
		if len(e.CVEs) > 0 { // without CVEs, the urgency is not about security
			found.CVEs, found.Severity = append(found.CVEs, e.CVEs...), found.Severity.Max(e.Severity)
		}
	}
	for _, e := range l.Advisories {
		if older(installed, e.Version) {
			found.CVEs, found.Severity = append(found.CVEs, e.CVEs...), found.Severity.Max(e.Severity)
			whole = whole || len(l.Entries) == 0 // SUSE's changelogs name no versions, so its advisories count instead
		}
	}
	switch {
	case strings.HasPrefix(l.Source, "linux-meta"):
		found.Incomplete = "Ubuntu names the kernel's CVEs only in the new packages that this one installs"
	case l.Unread:
		found.Incomplete = "the nodes could read the advisories, but not the changelog"
	case whole:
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

// Advise adds an advisory that is resolved by version of an RPM package, unless version is newer than l.Version.
func (l *Log) Advise(version string, a *repomd.Advisory) {
	if pkgversion.RPM(l.Version, version) || len(l.Advisories) == maxEntries {
		return
	}
	e := Entry{Version: version, CVEs: l.findCVEs(strings.Join(a.References, "\n"))}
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

// cvePattern matches CVE-2024-3094, and the short form CVE-2023-{4911,4527}.
var cvePattern = regexp.MustCompile(`(CVE-\d{4}-)(\d{4,9}|\{\d{4,9}(?:, ?\d{4,9}){0,50}\})`)

// findCVEs returns the CVEs that text names, up to the log's limit.
func (l *Log) findCVEs(text string) (ids []string) {
	for _, m := range cvePattern.FindAllStringSubmatch(strings.ToUpper(text), maxCVEs) {
		for number := range strings.SplitSeq(m[2], ",") {
			ids = append(ids, m[1]+strings.Trim(number, "{ }"))
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	ids = ids[:min(len(ids), maxCVEs-l.cves)]
	l.cves += len(ids)
	return ids
}

func (l *Log) full() bool { return len(l.Entries) == maxEntries || l.cves == maxCVEs }
