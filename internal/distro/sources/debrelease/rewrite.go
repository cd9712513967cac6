package debrelease

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Rewriter changes the release in the text of apt's files, and keeps every other byte, such as comments and the
// names of keys. A second pass changes nothing.
type Rewriter struct {
	// From and To are codenames.
	From, To string
	// Official reports whether a source outside debian.org is a mirror of Debian's archive. It may be nil.
	Official func(uri, suite string) bool
}

var (
	word       = regexp.MustCompile(`\S+`)
	letters    = regexp.MustCompile(`[A-Za-z]+`)
	debianHost = regexp.MustCompile(`^[a-z+]+://[^/]*\.debian\.org(/|$)`)
	// alias matches the name of a suite that moves from release to release.
	alias = regexp.MustCompile(`^(?:old)*stable\b`)

	// The group of each of these patterns is the part that may change.
	uriPath        = regexp.MustCompile(`^"?(?:[a-z+]*(?:https?|ftp)://[^/]*|file:|copy:)(/[^?]*)`)
	numberInPath   = regexp.MustCompile(`(?i)\bdebian[_/-]?(\d+)\b`)
	lineEntry      = regexp.MustCompile(`(?m)^[ \t]*deb(?:-src)?[ \t]+(?:\[[^\]\n]*\][ \t]*)?([^\s#\[][^#\n]*)`)
	uncommented    = regexp.MustCompile(`(?m)^([^#\n].*)`)
	stanza         = regexp.MustCompile(`(?m)((?:^[^\r\n].*\n?)+)`)
	fieldURIs      = field("URIs")
	fieldSuites    = field("Suites")
	fieldParts     = field("Components")
	releasePin     = regexp.MustCompile(`(?im)^Pin:[ \t]*release[ \t]+(.*)`)
	releaseNumber  = regexp.MustCompile(`(?:^|\bv=)(\d+)(?:\.?\*)?(?:$|[,\s])`)
	defaultRelease = regexp.MustCompile(`(?im)^[^#/\n]*\bDefault-Release\s+"([^"\n]*)"`)
)

// field returns the pattern for the value of a field in deb822(5), with its continuation lines and the comments among them.
func field(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?im)^` + name + `[ \t]*:(.*(?:\n[ \t#].*)*)`)
}

// replaceGroup passes the first group of each match through change.
func replaceGroup(pattern *regexp.Regexp, text string, change func(string) string) string {
	var b strings.Builder
	done := 0
	for _, at := range pattern.FindAllStringSubmatchIndex(text, -1) {
		b.WriteString(text[done:at[2]])
		b.WriteString(change(text[at[2]:at[3]]))
		done = at[3]
	}
	return b.String() + text[done:]
}

// replaceValues passes each word of a field through change.
func replaceValues(pattern *regexp.Regexp, text string, change func(string) string) string {
	return replaceGroup(pattern, text, func(value string) string {
		return replaceGroup(uncommented, value, func(line string) string { return word.ReplaceAllStringFunc(line, change) })
	})
}

// codename also replaces a part of a name, as in bookworm-security or bookworm/mongodb-org/8.0.
func (r Rewriter) codename(text string) string {
	return letters.ReplaceAllStringFunc(text, func(name string) string {
		if name == r.From {
			return r.To
		}
		return name
	})
}

func (r Rewriter) number(digits string) string {
	if digits == strconv.Itoa(numbers[r.From]) {
		return strconv.Itoa(numbers[r.To])
	}
	return digits
}

// directory rewrites a path of a vendor that has a directory for each release, such as Debian_12.
func (r Rewriter) directory(path string) string {
	return replaceGroup(numberInPath, r.codename(path), r.number)
}

// uri never changes the host or the password.
func (r Rewriter) uri(uri string) string { return replaceGroup(uriPath, uri, r.directory) }

// suite replaces "stable" only in Debian's own archive: vendors use that name for all releases.
func (r Rewriter) suite(suite string, uris []string) string {
	suite = r.directory(suite)
	official := func(uri string) bool { return r.official(uri, suite) }
	if alias.MatchString(suite) && slices.ContainsFunc(uris, official) {
		return alias.ReplaceAllLiteralString(suite, r.To)
	}
	return suite
}

func (r Rewriter) official(uri, suite string) bool {
	return debianHost.MatchString(uri) || r.Official != nil && r.Official(uri, suite)
}

// Index returns the address at which a machine requests a source's InRelease or Release once its sources are rewritten.
func (r Rewriter) Index(address string) string {
	uri, rest, ok := strings.Cut(address, "/dists/")
	end := strings.LastIndexByte(rest, '/')
	if !ok || end < 0 {
		return r.uri(address)
	}
	uri = r.uri(uri)
	return uri + "/dists/" + r.suite(rest[:end], []string{uri}) + rest[end:]
}

// List is Index for the path of a list of packages, which begins with its component.
func (r Rewriter) List(path string) string { return r.codename(path) }

// Lines rewrites sources in the one-line format of sources.list(5).
func (r Rewriter) Lines(text string) string {
	return replaceGroup(lineEntry, text, func(entry string) string {
		var before []string
		return word.ReplaceAllStringFunc(entry, func(value string) string {
			switch len(before) {
			case 0:
				value = r.uri(value)
			case 1:
				value = r.suite(value, before)
			default:
				value = r.codename(value)
			}
			before = append(before, value)
			return value
		})
	})
}

// Stanzas rewrites sources in the deb822 format.
func (r Rewriter) Stanzas(text string) string {
	return replaceGroup(stanza, text, func(entry string) string {
		var uris []string
		entry = replaceValues(fieldURIs, entry, func(uri string) string {
			uri = r.uri(uri)
			uris = append(uris, uri)
			return uri
		})
		entry = replaceValues(fieldSuites, entry, func(suite string) string { return r.suite(suite, uris) })
		return replaceValues(fieldParts, entry, r.codename)
	})
}

// Preferences rewrites pins of the release. Pins of its backports are left to lapse, because the
// next release has the versions for which they were made.
func (r Rewriter) Preferences(text string) string {
	return replaceGroup(releasePin, text, func(pin string) string {
		if strings.Contains(pin, "-backports") {
			return pin
		}
		return r.Release(pin)
	})
}

// Config rewrites APT::Default-Release: apt refuses to work if no source has that release.
func (r Rewriter) Config(text string) string { return replaceGroup(defaultRelease, text, r.Release) }

// Release rewrites the description of a release, see apt_preferences(5).
func (r Rewriter) Release(text string) string {
	text = alias.ReplaceAllLiteralString(r.codename(text), r.To)
	return replaceGroup(releaseNumber, text, r.number)
}
