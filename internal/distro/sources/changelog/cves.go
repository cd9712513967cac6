package changelog

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxListed is the number of CVEs that one short form may stand for.
	maxListed = 100
	// maxStep is how far a bare number may be from the CVE before it, and still count as a CVE.
	maxStep = 100
)

var (
	// cveStart matches an ID up to its number: CVE-2024-, CVE 2024-, CVE_2024_, CVE2024- and CVE: 2024-.
	cveStart = regexp.MustCompile(`CVE(?:[-_ ]|[:-] )?((?:19|20)\d\d)[-_]`)
	// cveNumbers matches what follows: 3094, {4911,4527}, or 1234[5-7] for three numbers.
	cveNumbers = regexp.MustCompile(`^(?:\{(\d{4,9}(?:, ?\d{4,9}){0,50})\}|(\d{3,8})\[(\d)-(\d)\]|(\d{4,9}))`)
	// cveMore matches a further number, with or without a year, and the start of a word that is attached to it.
	cveMore = regexp.MustCompile(`^( ?[/,&+] ?|[-_]|,? AND )(?:((?:19|20)\d\d)-|-)?(\d{4,9})([-_.]?[A-Z0-9])?`)
	// dashes replaces the hyphens of text that was pasted from a web page.
	dashes = strings.NewReplacer("\u2010", "-", "\u2011", "-", "\u2013", "-")
)

// findCVEs returns the CVEs that text names, up to the log's limit.
func (l *Log) findCVEs(text string) (ids []string) {
	if text = strings.ToUpper(text); !strings.Contains(text, "CVE") {
		return nil
	}
	text = dashes.Replace(text)
	for _, at := range cveStart.FindAllStringSubmatchIndex(text, maxCVEs) {
		if ids = append(ids, listed(text[at[2]:at[3]], text[at[1]:])...); len(ids) >= maxListed*maxEntries {
			break
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	ids = ids[:min(len(ids), maxCVEs-l.cves)]
	l.cves += len(ids)
	return ids
}

// item is the point of a changelog entry that is being read. It can have several lines.
type item struct {
	indent  int
	from    int // the index of its first CVE that is not marked as reverted
	reverts bool
}

// readLine adds the CVEs in a line to an entry. All CVEs of a point that speaks of a revert count as reverted,
// and so do those of its subpoints: a mistake makes one security update too many, and hides none.
func (l *Log) readLine(e *Entry, it *item, line string) {
	text := strings.TrimLeft(line, " \t")
	indent := len(line) - len(text)
	if starts := text == "" || strings.ContainsAny(text[:1], "*-+"); starts && (!it.reverts || indent <= it.indent) {
		*it = item{indent: indent, from: len(e.CVEs)}
	}
	e.CVEs = append(e.CVEs, l.findCVEs(text)...)
	if it.reverts = it.reverts || strings.Contains(strings.ToLower(text), "revert"); it.reverts {
		e.Reverted, it.from = append(e.Reverted, e.CVEs[it.from:]...), len(e.CVEs)
	}
}

// listed returns the CVEs whose numbers are at the start of text.
func listed(year, text string) (ids []string) {
	const list, stem, from, to, single = 1, 2, 3, 4, 5
	add := func(number string) { ids = append(ids, "CVE-"+year+"-"+number) }
	m := cveNumbers.FindStringSubmatch(text)
	switch {
	case m == nil:
	case m[list] != "":
		for number := range strings.SplitSeq(m[list], ",") {
			add(strings.TrimSpace(number))
		}
	case m[stem] != "":
		for digit := m[from][0]; digit <= m[to][0]; digit++ {
			add(m[stem] + string(rune(digit)))
		}
	default:
		text = text[len(m[single]):]
		for number := m[single]; number != "" && len(ids) < maxListed; {
			add(number)
			year, number, text = further(year, number, text)
		}
	}
	return ids
}

// further returns the CVE that continues a list such as CVE-2026-1006/1007, and the text after it. The number is
// empty at the end of the list. Bug numbers, dates and patches such as CVE-2026-1006/0001-fix.patch are no CVEs.
func further(year, last, text string) (nextYear, number, rest string) {
	m := cveMore.FindStringSubmatch(text)
	if m == nil {
		return "", "", ""
	}
	separator, ownYear, number, attached := strings.TrimSpace(m[1]), m[2], m[3], m[4]
	rest = text[len(m[0])-len(attached):]
	a, _ := strconv.Atoi(last) // both have nine digits at most
	b, _ := strconv.Atoi(number)
	switch {
	case ownYear != "" && attached == "":
		return ownYear, number, rest
	case ownYear == "" && (separator == "/" && attached == "" || a < b && b-a <= maxStep):
		return year, number, rest
	}
	return "", "", ""
}
