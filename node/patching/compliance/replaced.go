package compliance

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/observed"
)

// maxFormer is the number of replaced machines that are kept for one agent, so that they fit into one record.
const maxFormer = 10

// following returns the standing after what has happened to its agent, and whether that has changed it. The state
// forgets a revoked machine when another enrols under its ID, so the history has to keep when it came and went.
func (s scanRecord) following(a *api.Agent) (_ scanRecord, changed bool) {
	if s.predates(a) {
		former := s
		former.Former, former.Revoked = nil, cmp.Or(s.Revoked, a.EnrolledAt.Unix())
		former.Enrolled = cmp.Or(s.Enrolled, utc(s.firstNoted()).UnixMicro())
		kept := s.Former[max(0, len(s.Former)-maxFormer+1):]
		s, changed = scanRecord{Enrolled: a.EnrolledAt.UnixMicro(), Former: append(slices.Clone(kept), former)}, true
	}
	if revoked := max(0, a.RevokedAt.Unix()); revoked != s.Revoked {
		s.Enrolled, s.Revoked, changed = a.EnrolledAt.UnixMicro(), revoked, true
	}
	return s, changed
}

// lackedBefore returns the fix that a machine has lacked before it enrolled again and still lacks, and since when. The
// search ends at the last machine with a scan that could see all updates.
func (s *scanRecord) lackedBefore(o offer, older pkgversion.Order) (_ fix, since int64, ok bool) {
	if s.Seen != 0 {
		return fix{}, 0, false
	}
	for _, former := range slices.Backward(s.Former) {
		for _, g := range former.Open {
			i := slices.IndexFunc(g.fixes, func(f fix) bool { return f.Name == o.Name && f.Arch == o.Arch })
			if i >= 0 && older(o.Installed, g.fixes[i].Needed) {
				return o.neededAtMost(g.fixes[i].Needed, older), g.Since, true
			}
		}
		if former.Seen != 0 {
			break
		}
	}
	return fix{}, 0, false
}

// neededAtMost lowers Needed to a version. It never raises it, because the sources of a new machine may never offer that.
func (f fix) neededAtMost(version string, older pkgversion.Order) fix {
	if older(version, f.Needed) {
		f.Needed = version
	}
	return f
}

// formerRestart returns Restart of the last scan before the machine enrolled again.
func (s *scanRecord) formerRestart() int64 {
	for _, former := range slices.Backward(s.Former) {
		if former.Scan != 0 {
			return former.Restart
		}
	}
	return 0
}

// predates reports whether the standing is that of an earlier machine with the agent's ID.
func (s *scanRecord) predates(a *api.Agent) bool {
	if s.Enrolled != 0 {
		return s.Enrolled < a.EnrolledAt.UnixMicro()
	}
	last := s.Seen // the time of the last scan, if it is known
	for _, sp := range s.Spells {
		last = max(last, sp.Until-scanLife)
	}
	return last != 0 && last < a.EnrolledAt.Unix()
}

// firstNoted returns the earliest time about which the standing says something.
func (s *scanRecord) firstNoted() int64 {
	first := s.Seen
	note := func(at int64) { first = min(cmp.Or(first, at), at) }
	for _, k := range s.Known {
		note(k[0])
	}
	for _, sp := range s.Spells {
		note(sp.Since)
	}
	for _, g := range s.Open {
		note(g.Since)
	}
	return first
}

// formerAt returns the replaced machines that the history still keeps at a time.
func (s *scanRecord) formerAt(now int64) []scanRecord {
	return slices.DeleteFunc(slices.Clone(s.Former), func(f scanRecord) bool { return f.Revoked < now-int64(observed.Retention.Seconds()) })
}
