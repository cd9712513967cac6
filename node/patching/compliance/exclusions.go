package compliance

import (
	"cmp"
	"math"
	"slices"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// excludedDuring returns the time in which an exclusion applies to a missing update, which may be empty. One that names a
// version ends when a newer version is offered.
func excludedDuring(e *api.Acceptance, f fix) (from, until int64) {
	if !e.Exclude {
		return 0, 0
	}
	from = e.From.Unix()
	until = math.MaxInt64
	if !e.Until.IsZero() {
		until = e.Until.Unix()
	}
	packages := excluded.Packages(e.Packages)
	// The three versions that are known of the update, oldest first, with the time in which each was offered.
	offers := []struct {
		version     string
		from, until int64
	}{
		{f.Needed, 0, f.NeededUntil},
		{cmp.Or(f.Replaced, f.Needed), f.NeededUntil, f.ReplacedAt},
		{cmp.Or(f.Version, f.Needed), f.ReplacedAt, math.MaxInt64},
	}
	first := int64(math.MaxInt64)
	last := int64(0)
	for _, offer := range offers {
		if packages.Has(f.Name, offer.version) {
			first = min(first, offer.from)
			last = max(last, offer.until)
		}
	}
	return max(from, first), min(until, last)
}

// clockStart returns from when an update of a gap counts as missing at a time. The clock stands still during exclusions:
// their end must not make a machine overdue at once, and a short one must not hide that it is.
func (m *machine) clockStart(g *gap, f fix, at int64) int64 {
	var periods [][2]int64
	for _, a := range m.exceptions {
		if from, until := excludedDuring(a, f); from < until {
			periods = append(periods, [2]int64{from, min(until, at)})
		}
	}
	slices.SortFunc(periods, func(a, b [2]int64) int { return cmp.Compare(a[0], b[0]) })
	start := g.Since
	counted := g.Since
	for _, p := range periods {
		start += max(0, p[1]-max(p[0], counted))
		counted = max(counted, p[1])
	}
	return start
}
