package compliance

import (
	"cmp"
	"context"
	"strings"
	"time"

	"redflag/api"
)

// NeverScanned is the reason of Record.Doubt for a machine without any scan.
const NeverScanned = "it has not been scanned yet"

// Record is what the history says about a machine at present.
type Record struct {
	// Missing has the security updates that the machine lacks, the oldest first, except for those in Accepted and Excluded.
	Missing, Accepted, Excluded []Update
	// AcceptedUntil is when the first exception ends.
	AcceptedUntil time.Time
	// Exclusion is that of the first update in Excluded.
	Exclusion *api.Acceptance
	// Restart says why installed updates do not run yet, or is "".
	Restart string
	// Since is when the machine began to lack one of these updates or the restart. Overdue says that this is too long ago.
	Since   time.Time
	Overdue bool
	// Doubt says why the machine may lack further updates, and DoubtSince since when.
	Doubt      api.Caveat
	DoubtSince time.Time
	// KnownSince is when the scans began that have all found nothing missing, and Scanned is the last of them.
	KnownSince, Scanned time.Time
	// ServicesUnknown is that of the last scan.
	ServicesUnknown bool
}

// Update is a missing security update, in its newest version.
type Update struct {
	api.PackageVersion
	Kept  api.KeptCause
	Since time.Time // since when the machine has lacked it, not counting the time of exclusions
	// needed is the first version that had the fix.
	needed string
}

// Versions returns the versions that are known to have the fix.
func (u *Update) Versions() []api.PackageVersion {
	if u.needed == u.Version {
		return []api.PackageVersion{u.PackageVersion}
	}
	return []api.PackageVersion{u.PackageVersion, {Name: u.Name, Arch: u.Arch, Version: u.needed}}
}

// Version changes whenever a Record can change, other than by time.
type Version [3]uint64

// Version returns the present version of the records.
func (c *Compliance) Version() Version {
	return Version{c.Replica.State().Applied(), uint64(c.Store.Position()), c.Advisories.Changes()}
}

// EachRecord calls f for each machine that is not revoked. It includes the scans that the leader has not recorded yet.
// f must not keep the record.
func (c *Compliance) EachRecord(ctx context.Context, now time.Time, f func(*api.Agent, *Record)) error {
	h, err := c.present(ctx, now)
	if err != nil {
		return err
	}
	exceptions, limit := c.Replica.State().Exceptions(), c.limitDays()
	var missing []Update // used again for each machine
	for a := range c.Replica.AgentsAfter("") {
		if !a.RevokedAt.IsZero() {
			continue
		}
		m := h.machine(a, exceptions)
		r := m.record(max(now.Unix(), m.EnrolledAt.Unix()), limit, missing[:0]) // the leader's clock may be ahead
		missing = r.Missing
		r.Scanned = m.lastScan.at
		r.ServicesUnknown = m.lastScan.servicesUnknown
		if r.Restart != "" {
			r.Restart = cmp.Or(m.lastScan.restart, r.Restart)
		}
		f(a, r)
	}
	return nil
}

// restartWords is Inventory.Restart in words that can stand alone.
func restartWords(inv *api.Inventory) string {
	if inv.Reboot != "" {
		return "it has to reboot: " + strings.TrimSuffix(inv.Reboot, ":")
	}
	return inv.Restart()
}

// record appends the missing updates to missing.
func (m *machine) record(now int64, limitDays float64, missing []Update) *Record {
	r := &Record{Missing: missing}
	s, _, since := m.at(now, limitDays)
	r.Overdue = s == overdue
	m.addUpdates(r, now)
	if since != 0 {
		r.Since = utc(since)
	}
	if m.restartAt(now) != 0 {
		r.Restart = "installed updates wait for a restart"
	}
	r.Doubt, r.DoubtSince = m.doubt(now)
	if m.knownAt(now) {
		r.KnownSince = utc(m.cleanSince())
	}
	return r
}

func (m *machine) addUpdates(r *Record, now int64) {
	for _, g := range m.Open {
		for i := range g.fixes {
			f := &g.fixes[i]
			u := Update{PackageVersion: api.PackageVersion{Name: f.Name, Arch: f.Arch, Version: f.Version}, needed: f.Needed}
			u.Kept = f.keptAt(now)
			u.Since = utc(g.Since)
			if len(m.exceptions) == 0 { // the usual case, which must be quick
				r.Missing = append(r.Missing, u)
				continue
			}
			a := m.exception(*f, now)
			if a == nil {
				u.Since = utc(m.clockStart(&g, *f, now))
				r.Missing = append(r.Missing, u)
				continue
			}
			if len(r.Accepted)+len(r.Excluded) == 0 {
				r.Since = utc(g.Since)
			}
			if a.Exclude {
				r.Exclusion = cmp.Or(r.Exclusion, a)
				r.Excluded = append(r.Excluded, u)
				continue
			}
			if len(r.Accepted) == 0 || a.Until.Before(r.AcceptedUntil) {
				r.AcceptedUntil = a.Until
			}
			r.Accepted = append(r.Accepted, u)
		}
	}
}

// doubt returns why the machine may lack updates that its scans do not list, and since when.
func (m *machine) doubt(now int64) (api.Caveat, time.Time) {
	sp := m.spellAt(now)
	switch {
	case m.knownAt(now), sp.Cause == api.CaveatRestart:
		return api.Caveat{}, time.Time{}
	case sp.Cause == api.CaveatUnread && len(m.Open) > 0: // the machine needs updates anyway
		return api.Caveat{}, time.Time{}
	case sp.Cause != "":
		return sp.Caveat, utc(sp.Since)
	case m.Scan == 0:
		return api.Caveat{Cause: api.CaveatNoScan, Reason: NeverScanned}, m.EnrolledAt
	}
	var until int64
	if n := len(m.Known); n > 0 {
		until = m.Known[n-1][1]
	}
	if n := len(m.Spells); n > 0 {
		until = max(until, m.Spells[n-1].Until)
	}
	if n := len(m.Spells); n > 0 && m.Spells[n-1].Until == until && m.Spells[n-1].Cause == api.CaveatNoManager { // that does not change with time
		return m.Spells[n-1].Caveat, utc(m.Spells[n-1].Since)
	}
	return m.oldScan(now), utc(max(until, m.EnrolledAt.Unix()))
}

// cleanSince returns since when all scans have been without a caveat and without a missing security update.
func (m *machine) cleanSince() int64 { return max(m.Known[len(m.Known)-1][0], m.Fixed) }
