package api

import (
	"cmp"
	"slices"
	"strings"
)

// FixSeverity is how the distribution rates an update: the urgency in a Debian changelog, or the
// severity of an advisory. It is empty if the distribution does not say.
type FixSeverity string

// The severities of updates.
const (
	FixLow      FixSeverity = "low"
	FixMedium   FixSeverity = "medium"
	FixHigh     FixSeverity = "high"
	FixCritical FixSeverity = "critical"
)

// Max returns the higher of two severities.
func (s FixSeverity) Max(other FixSeverity) FixSeverity {
	order := []FixSeverity{FixLow, FixMedium, FixHigh, FixCritical}
	if slices.Index(order, other) > slices.Index(order, s) {
		return other
	}
	return s
}

// Fixes says what an update fixes, according to its changelog and advisories. It does not say that a
// machine is vulnerable without the update, nor that it is safe with it.
type Fixes struct {
	// CVEs lists the CVEs named for versions newer than the installed one, newest first. Listings may
	// shorten the list; CVECount is its full length.
	CVEs     []string    `json:"cves,omitempty"`
	CVECount int         `json:"cve_count,omitempty"`
	Severity FixSeverity `json:"severity,omitempty"`
	// NamedAgain lists those of the CVEs that the installed version names already, as when an update repairs
	// or reverts a fix. They do not make a security update. Listings do not shorten this list.
	NamedAgain []string `json:"named_again,omitempty"`
	// Incomplete says why the update may fix more than is listed, such as a truncated changelog.
	Incomplete string `json:"incomplete,omitempty"`
	// Reading says that the nodes have yet to read the changelog.
	Reading bool `json:"reading,omitempty"`
}

// Add adds the fixes of another update to f. A CVE that either of them fixes is not named again.
func (f *Fixes) Add(other Fixes) {
	again := map[string]bool{}
	for _, id := range slices.Concat(f.NamedAgain, other.NamedAgain) {
		again[id] = true
	}
	for _, id := range slices.Concat(f.fixed(), other.fixed()) {
		delete(again, id)
	}
	all := slices.Concat(f.CVEs, other.CVEs)
	slices.SortFunc(all, func(a, b string) int {
		const year = len("CVE-2026")
		return cmp.Or(cmp.Compare(b[:min(year, len(b))], a[:min(year, len(a))]), cmp.Compare(len(b), len(a)), cmp.Compare(b, a))
	})
	f.CVEs, f.NamedAgain = slices.Compact(all), nil
	for _, id := range f.CVEs {
		if again[id] {
			f.NamedAgain = append(f.NamedAgain, id)
		}
	}
	f.CVECount, f.Severity = len(f.CVEs), f.Severity.Max(other.Severity)
	f.Incomplete, f.Reading = cmp.Or(f.Incomplete, other.Incomplete), f.Reading || other.Reading
}

// fixed returns the CVEs that are not just named again.
func (f *Fixes) fixed() []string {
	again := make(map[string]bool, len(f.NamedAgain))
	for _, id := range f.NamedAgain {
		again[id] = true
	}
	return slices.DeleteFunc(slices.Clone(f.CVEs), func(id string) bool { return again[id] })
}

// ParseCVE returns the ID of a CVE in upper case, or a CodeInvalid error.
func ParseCVE(s string) (string, error) {
	id := strings.ToUpper(strings.TrimSpace(s))
	f := strings.Split(id, "-")
	if len(f) != 3 || f[0] != "CVE" || len(f[1]) != 4 || len(f[2]) < 4 || strings.Trim(f[1]+f[2], "0123456789") != "" {
		return "", Errorf(CodeInvalid, "%.40q is not the ID of a CVE", s).WithHint("write an ID such as CVE-2024-3094")
	}
	return id, nil
}
