package compliance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
)

// status is a machine's compliance status at a point in time.
type status string

const (
	absent        status = "" // not enrolled yet, or revoked
	compliant     status = "compliant"
	missingUpdate status = "lacking"
	overdue       status = "overdue"
	unknown       status = "unknown"
)

// maxNamed is the number of packages in a reason.
const maxNamed = 5

// machine is an agent with its history.
type machine struct {
	*api.Agent
	scanRecord
	lastScan   lastScan // of the machine that has the ID now
	gaps       []gap    // closed and open
	exceptions []*api.Acceptance
	undone     map[install]bool // see noteUndone
}

// machine returns the machine that has an agent's ID now.
func (h *history) machine(a *api.Agent, exceptions []api.Acceptance) machine {
	all := h.machines(a, exceptions)
	return all[len(all)-1]
}

// machines returns all machines that have had an agent's ID, oldest first.
func (h *history) machines(a *api.Agent, exceptions []api.Acceptance) (all []machine) {
	s, _ := h.scanRecords[a.ID].following(a)
	closed := h.closed[a.ID]
	var gone time.Time // when the machine before has left; a restored state may have an earlier enrolment
	from := func(enrolled time.Time) *api.Agent {
		one := *a
		one.EnrolledAt = slices.MaxFunc([]time.Time{enrolled, gone}, time.Time.Compare)
		return &one
	}
	for _, former := range s.Former {
		was := from(time.UnixMicro(former.Enrolled))
		was.RevokedAt, gone = utc(former.Revoked), utc(former.Revoked)
		var own, later []gap
		for _, g := range closed {
			if g.Since < former.Revoked && g.Until <= former.Revoked {
				own = append(own, g)
			} else {
				later = append(later, g)
			}
		}
		all, closed = append(all, newMachine(was, former, own, exceptions)), later
	}
	if len(all) > 0 {
		a = from(a.EnrolledAt)
	}
	all = append(all, newMachine(a, s, closed, exceptions))
	all[0].beginAtEnrolment()
	for i := range all {
		all[i].lastScan = h.lastScans[a.ID]
	}
	return all
}

// beginAtEnrolment shortens the gaps of a machine without a known predecessor. Stored records let a machine inherit
// all gaps of the one that it replaced, even those that it never had.
func (m *machine) beginAtEnrolment() {
	for i := range m.gaps {
		if g := &m.gaps[i]; g.covers(m.EnrolledAt.Unix()) {
			g.Since = m.EnrolledAt.Unix()
		}
	}
}

func newMachine(a *api.Agent, s scanRecord, closed []gap, exceptions []api.Acceptance) machine {
	m := machine{Agent: a, scanRecord: s, gaps: slices.Concat(closed, s.Open)}
	for i := range exceptions {
		if exceptions[i].Selector.Matches(a) {
			m.exceptions = append(m.exceptions, &exceptions[i])
		}
	}
	return m
}

// exception returns the exception or the exclusion of a missing update at a time, or nil.
func (m *machine) exception(f fix, at int64) *api.Acceptance {
	for _, a := range m.exceptions {
		if slices.ContainsFunc(excludedPeriods(a, f), func(p [2]int64) bool { return p[0] <= at && at < p[1] }) {
			return a
		}
		if !a.Exclude && f.at(at).Kept != "" && a.Covers(f.Name, utc(at)) {
			return a
		}
	}
	return nil
}

// at returns the status at a time, the number of missing updates, and since when the machine has lacked the oldest
// that is not accepted, or has had to restart.
func (m *machine) at(at int64, limitDays float64) (s status, packages int, since int64) {
	if at < m.EnrolledAt.Unix() || (!m.RevokedAt.IsZero() && at >= m.RevokedAt.Unix()) {
		return absent, 0, 0
	}
	since = m.restartAt(at)
	for i := range m.gaps {
		if g := &m.gaps[i]; g.covers(at) {
			packages += len(g.fixes)
			if start := m.missingUpdatesSince(g, at); start != 0 {
				since = min(cmp.Or(since, start), start)
			}
		}
	}
	switch {
	case since != 0 && isOverdue(at-since, limitDays):
		return overdue, packages, since
	case since != 0 || packages > 0:
		return missingUpdate, packages, since
	case m.knownAt(at):
		return compliant, 0, 0
	}
	return unknown, 0, 0
}

// missingUpdatesSince returns the earliest clockStart of the updates of a gap that are not accepted at a time, or 0.
func (m *machine) missingUpdatesSince(g *gap, at int64) (since int64) {
	if len(m.exceptions) == 0 {
		return g.Since
	}
	for _, f := range g.fixes {
		if m.exception(f, at) == nil {
			start := m.clockStart(g, f, at)
			since = min(cmp.Or(since, start), start)
		}
	}
	return since
}

func (m *machine) knownAt(at int64) bool {
	return slices.ContainsFunc(m.Known, func(k [2]int64) bool { return k[0] <= at && at < k[1] })
}

// caveat returns why the machine is not compliant at a time, unless it only has to install updates.
func (m *machine) caveat(at int64) api.Caveat {
	var kept, accepted []string
	allAccepted := api.CaveatAccepted
	for _, g := range m.gaps {
		if !g.covers(at) {
			continue
		}
		for i := range g.fixes {
			if len(m.exceptions) == 0 && g.fixes[i].Kept == "" {
				continue
			}
			f := g.fixes[i].at(at)
			switch a := m.exception(f, at); {
			case a != nil && a.Exclude:
				accepted = append(accepted, fmt.Sprintf("%s (exclusion %d)", f.Name, a.ID))
				allAccepted = api.CaveatExcluded
			case a != nil:
				accepted = append(accepted, fmt.Sprintf("%s (exception %d)", f.Name, a.ID))
			case f.Kept != "":
				kept = append(kept, fmt.Sprintf("%s (%s)", f.Name, f.Kept.Words()))
			}
		}
	}
	sp := m.spellAt(at)
	switch s, packages, _ := m.at(at, noLimit); {
	case s == absent || s == compliant:
	case sp.Cause.Blind():
		return sp.Caveat
	case len(kept) > 0:
		return api.Caveat{Cause: api.CaveatKeptBack, Reason: text.Some(kept, len(kept), maxNamed)}
	case sp.Cause == api.CaveatRestart, sp.Cause == api.CaveatUnjudged:
		return sp.Caveat
	case packages > len(accepted):
	case sp.Cause != "":
		return sp.Caveat
	case m.knownAt(at):
		return api.Caveat{Cause: allAccepted, Reason: text.Some(accepted, len(accepted), maxNamed)}
	default:
		return m.oldScan(at)
	}
	return api.Caveat{}
}

// oldScan is the caveat of a machine whose scans are too old at a time.
func (m *machine) oldScan(at int64) api.Caveat {
	reason := fmt.Sprintf("no scan of the last %d days has shown its updates", scanLife/day)
	if m.restartAt(at) != 0 {
		reason += ", and at its last scan it needed a reboot"
	}
	return api.Caveat{Cause: api.CaveatNoScan, Reason: reason}
}

// noLimit is a limit in days that the history cannot exceed.
const noLimit = float64(maxDays)

func isOverdue(seconds int64, limitDays float64) bool { return float64(seconds) > limitDays*day }
