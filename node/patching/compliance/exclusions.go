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
	now := packages.Has(f.Name, cmp.Or(f.Version, f.Needed))
	before := packages.Has(f.Name, f.Needed) || packages.Has(f.Name, cmp.Or(f.Replaced, f.Needed))
	switch {
	case now && before:
		return from, until
	case now:
		return max(from, f.ReplacedAt), until
	case before:
		return from, min(until, f.ReplacedAt)
	}
	return 0, 0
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
