package compliance

import (
	"cmp"
	"math"
	"slices"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// wait is a period in which an update could not be installed without an excluded package. Since and Until are the
// starts of days, so that machines share their sets. Until is 0 while the period lasts.
type wait struct {
	Entry string `cbor:"1,keyasint,omitempty"` // see api.PackageUpdate.NeedsExcluded
	Since int64  `cbor:"2,keyasint,omitempty"`
	Until int64  `cbor:"3,keyasint,omitempty"`
}

// continueWaits joins the wait that a new scan has found, if any, with the waits of the update's earlier form.
func (f *fix) continueWaits(before fix, today int64) {
	entry := f.Wait.Entry
	f.Wait = before.Wait
	f.EarlierWait = before.EarlierWait
	if entry == f.Wait.Entry { // a break between two waits for one package counts as a part of them
		f.Wait.Until = 0
		return
	}
	if f.Wait.Entry != "" {
		f.Wait.Until = cmp.Or(f.Wait.Until, today)
	}
	if entry != "" { // this version has needed the package since it was first offered
		f.EarlierWait = f.Wait
		f.Wait = wait{Entry: entry, Since: f.ReplacedAt}
	}
}

// excludedPeriods returns the periods in which an exclusion keeps a missing update from the machine, because it names the
// update or a package that the update needs. Each has a start and an end, and may be empty.
func excludedPeriods(e *api.Acceptance, f fix) [][2]int64 {
	if !e.Exclude {
		return nil
	}
	periods := [][2]int64{offeredPeriod(e.Packages, f)}
	for _, w := range []wait{f.Wait, f.EarlierWait} {
		if slices.Contains(e.Packages, w.Entry) {
			periods = append(periods, [2]int64{w.Since, cmp.Or(w.Until, math.MaxInt64)})
		}
	}
	for i := range periods {
		periods[i][0] = max(periods[i][0], e.From.Unix())
		if !e.Until.IsZero() {
			periods[i][1] = min(periods[i][1], e.Until.Unix())
		}
	}
	return periods
}

// offeredPeriod returns the period in which the offered version of an update was one of the excluded packages.
func offeredPeriod(packages excluded.Packages, f fix) [2]int64 {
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
	return [2]int64{first, last}
}

// clockStart returns from when an update of a gap counts as missing at a time. The clock stands still during exclusions:
// their end must not make a machine overdue at once, and a short one must not hide that it is.
func (m *machine) clockStart(g *gap, f fix, at int64) int64 {
	var periods [][2]int64
	for _, a := range m.exceptions {
		for _, p := range excludedPeriods(a, f) {
			if p[0] < p[1] {
				periods = append(periods, [2]int64{p[0], min(p[1], at)})
			}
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
