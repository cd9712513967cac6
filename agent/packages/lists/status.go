package lists

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Status returns what a scan reports of each source, those with an error first.
func Status(all []Source, now time.Time) []api.SourceStatus {
	var failed, refreshed []api.SourceStatus
	for _, s := range all {
		switch {
		case s.Error != "":
			failed = append(failed, api.SourceStatus{Name: s.Name, Error: s.Error})
		case s.Checked.IsZero():
			failed = append(failed, api.SourceStatus{Name: s.Name, Error: "the machine has no lists of it"})
		case s.old(now):
			failed = append(failed, api.SourceStatus{Name: s.Name, Error: "not refreshed since " + day(s.Checked)})
		default:
			refreshed = append(refreshed, api.SourceStatus{Name: s.Name})
		}
	}
	return append(failed, refreshed...)
}

// ErrorIn returns the lines of a package manager's errors that mention the source, with the indented lines below them.
func (s *Source) ErrorIn(output string) string {
	var found []string
	about := false
	for line := range strings.Lines(output) {
		continues := about && strings.HasPrefix(line, " ")
		about = continues || slices.ContainsFunc(s.Mentions, func(words string) bool { return strings.Contains(line, words) })
		if about {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return strings.Join(found, " ")
}
