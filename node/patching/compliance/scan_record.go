package compliance

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/observed"
)

// Times in this package are Unix seconds.
const (
	day      = 24 * 60 * 60
	scanLife = int64(api.EvidenceLife / time.Second)
)

// maxOpen is the number of missing fixes that are kept for one machine. The limit is higher than that
// of one scan, and low enough for the fixes to fit into one record.
const maxOpen = api.MaxUpdates * 3 / 2

// fix is a security update that a machine lacks or has lacked.
type fix struct {
	Name      string `cbor:"1,keyasint"`
	Arch      string `cbor:"2,keyasint,omitempty"`
	Installed string `cbor:"3,keyasint"`
	// Needed is the first security update that was offered. Version is the latest update offered, and
	// finally the version that the machine installed.
	Needed  string `cbor:"4,keyasint"`
	Version string `cbor:"5,keyasint"`
	ID      string `cbor:"6,keyasint,omitempty"` // identifies Version, see advisories.ID
	// Kept is why the package manager would not install the update. KeptSince and KeptUntil limit that to a
	// part of the gap, unless they are 0. They are the starts of days, so that machines share their sets.
	Kept      api.KeptCause `cbor:"7,keyasint,omitempty"`
	KeptSince int64         `cbor:"8,keyasint,omitempty"`
	KeptUntil int64         `cbor:"9,keyasint,omitempty"`
	// Replaced is the update that was offered before Version, until the start of the day ReplacedAt.
	Replaced   string `cbor:"10,keyasint,omitempty"`
	ReplacedAt int64  `cbor:"11,keyasint,omitempty"`
	// NeededUntil is the start of the day on which a newer update than Needed was first offered, or 0.
	NeededUntil int64 `cbor:"12,keyasint,omitempty"`
	// Wait is the last period in which the update needed an excluded package, and EarlierWait the one before.
	Wait        wait `cbor:"13,keyasint,omitempty"`
	EarlierWait wait `cbor:"14,keyasint,omitempty"`
}

// at returns the fix as it was at a time.
func (f fix) at(at int64) fix {
	f.Kept = f.keptAt(at)
	f.KeptSince, f.KeptUntil = 0, 0
	return f
}

func (f *fix) keptAt(at int64) api.KeptCause {
	if at < f.KeptSince || (f.KeptUntil != 0 && at >= f.KeptUntil) {
		return ""
	}
	return f.Kept
}

// continuing returns the fix of a new scan with what is known about its earlier form.
func (f fix) continuing(before fix, now int64) fix {
	f.Needed, f.KeptSince = before.Needed, before.KeptSince
	today := now / day * day
	f.Replaced = before.Replaced
	f.ReplacedAt = before.ReplacedAt
	f.NeededUntil = before.NeededUntil
	if f.Version != before.Version && before.Version == before.Needed {
		f.NeededUntil = today
	}
	if f.Version != before.Version {
		f.Replaced = before.Version
		f.ReplacedAt = today
	}
	f.continueWaits(before, today)
	switch {
	case f.Kept != "" && before.Kept == "": // a break between two holds counts as a part of them
		f.KeptSince = today
	case f.Kept == "" && before.Kept != "":
		f.Kept, f.KeptUntil = before.Kept, cmp.Or(before.KeptUntil, today)
	}
	return f
}

// gap is a period in which a machine lacked some security updates.
type gap struct {
	Set   string `cbor:"1,keyasint"` // hash of fixes, which are stored once for all machines
	Since int64  `cbor:"2,keyasint"`
	Until int64  `cbor:"3,keyasint,omitempty"` // 0 while the gap is open

	fixes []fix
}

func (g *gap) covers(at int64) bool { return g.Since <= at && (g.Until == 0 || at < g.Until) }

// spell is a period in which the scans of a machine had a caveat.
type spell struct {
	api.Caveat
	Since   int64 `cbor:"10,keyasint"`
	Until   int64 `cbor:"11,keyasint"`
	Restart int64 `cbor:"12,keyasint,omitempty"` // see scanRecord.Restart
}

// Limits of the spells of a machine. Where a spell is forgotten, the machine was unknown.
const (
	maxSpells      = 100
	maxSpellReason = 300 // bytes
)

// scanRecord is what is known of a machine after its last scan.
type scanRecord struct {
	Scan int64 `cbor:"1,keyasint"` // identifies the last scan, see stampOf
	Seen int64 `cbor:"2,keyasint"` // when the last scan that could see all updates was noticed
	// Known lists the periods in which the machine had a recent scan without a caveat, as start and end.
	Known [][2]int64 `cbor:"3,keyasint,omitempty"`
	Open  []gap      `cbor:"4,keyasint,omitempty"`
	// Doubt says that an update has disappeared from the scan although the machine still has the old version.
	// Either its package lists are damaged, or its new inventory has not arrived yet.
	Doubt  bool    `cbor:"5,keyasint,omitempty"`
	Spells []spell `cbor:"6,keyasint,omitempty"`
	// Strict is when the first scan was checked for caveats. Stored records may begin before that.
	Strict int64 `cbor:"7,keyasint,omitempty"`
	// Restart is since when the machine has lacked the updates that now wait for a restart; 0 if none wait.
	Restart int64 `cbor:"8,keyasint,omitempty"`
	// Enrolled tells the machine from others with the same ID, in Unix microseconds. It may be 0 in stored records.
	Enrolled int64 `cbor:"9,keyasint,omitempty"`
	Revoked  int64 `cbor:"10,keyasint,omitempty"`
	// Former has the last records of the machines that had the ID before, oldest first.
	Former []scanRecord `cbor:"11,keyasint,omitempty"`
	// Fixed is when the last gap ended. It may be 0 in stored records.
	Fixed int64 `cbor:"12,keyasint,omitempty"`
}

// spellAt returns the spell at a time, which has no cause if there is none.
func (s *scanRecord) spellAt(at int64) spell {
	for _, sp := range slices.Backward(s.Spells) {
		if sp.Since <= at && at < sp.Until {
			return sp
		}
	}
	return spell{}
}

// restartAt returns since when the machine had to restart at a time, or 0. A later scan ends that; silence does not.
func (s *scanRecord) restartAt(at int64) int64 {
	for _, sp := range slices.Backward(s.Spells) {
		if sp.Since > at {
			continue
		}
		if slices.ContainsFunc(s.Known, func(k [2]int64) bool { return k[0] <= at && sp.Until < k[1] }) {
			return 0
		}
		return sp.Restart
	}
	return 0
}

// outdatedBy reports whether a scan has to be noted: it is new, or the nodes have read its changelogs since.
func (s *scanRecord) outdatedBy(sc *scan, now int64) bool {
	sp := s.spellAt(now)
	changelogsDecide := sp.Cause == api.CaveatUnread || sp.Cause == api.CaveatUnjudged
	return sc.stamp != s.Scan || (changelogsDecide && sc.caveat != sp.Caveat)
}

// scan holds the relevant parts of a machine's last scan.
type scan struct {
	stamp    int64
	enrolled int64 // see standing.Enrolled
	at       int64 // by the machine's clock
	answered bool  // a package manager has answered
	caveat   api.Caveat
	restart  bool // installed updates wait for one
	older    pkgversion.Order
	offers   []offer
	// newest returns the installed version of a package, or "" if it is not installed or not known.
	newest func(name, arch string) string
}

// offer is a pending update of an installed package.
type offer struct {
	fix
	security bool
	since    int64 // when the fleet first saw the update, or when the machine enrolled
}

// advance returns the standing after a scan, and the gaps that the scan ends.
func (s scanRecord) advance(sc *scan, now int64) (next scanRecord, closed []gap) {
	next = scanRecord{Scan: sc.stamp, Seen: s.Seen, Known: s.Known, Spells: s.Spells, Strict: s.Strict, Restart: s.Restart, Fixed: s.Fixed}
	next.Enrolled, next.Former = cmp.Or(sc.enrolled, s.Enrolled), s.formerAt(now)
	if s.Scan == 0 {
		next.Restart = s.formerRestart()
	}
	offers := make(map[[2]string]*offer, len(sc.offers))
	for i := range sc.offers {
		o := &sc.offers[i]
		offers[[2]string{o.Name, o.Arch}] = o
	}
	var open, ended []gapFix
	for _, g := range s.Open {
		for i := range g.fixes {
			f := &g.fixes[i]
			key := [2]string{f.Name, f.Arch}
			o, offered := offers[key]
			var installed string
			if offered {
				installed = o.Installed
			} else {
				installed = sc.newest(f.Name, f.Arch)
			}
			switch lacks := installed != "" && sc.older(installed, f.Needed); {
			case lacks && offered: // a newer update does not reset the clock
				open = append(open, gapFix{new(o.continuing(*f, now)), g.Since})
				delete(offers, key)
			case lacks || !sc.answered || (installed == "" && sc.caveat.Cause.Blind()): // lost lists offer nothing either
				open = append(open, gapFix{f, g.Since})
				next.Doubt = next.Doubt || lacks
				delete(offers, key)
			default:
				ended = append(ended, gapFix{new(f.endedBy(sc.older, installed)), g.Since})
			}
		}
	}
	for _, o := range offers {
		if f, since, ok := s.lackedBefore(*o, sc.older); ok {
			open = append(open, gapFix{new(f), since})
		} else if o.security { // the update was not missing at the previous scan
			open = append(open, gapFix{&o.fix, min(now, max(o.since, s.Seen))})
		}
	}
	next.Open = oldestFixes(gapsOf(open), maxOpen)
	closed = gapsOf(ended)
	for i := range closed {
		closed[i].Until = max(now, closed[i].Since)
	}
	if len(closed) > 0 {
		next.Fixed = now
	}
	if s.outdatedBy(sc, now) || (len(closed) > 0 && s.spellAt(now).Restart != 0) { // the inventory can come after the scan
		from, until := now, now+scanLife
		if sc.stamp == s.Scan {
			until = s.spellAt(now).Until
		} else if s.Scan == 0 { // the first scan may be older than the history
			from = min(now, sc.at)
			until = from + scanLife
		}
		next.Strict = cmp.Or(s.Strict, from)
		next.noteRestart(sc, closed, from)
		next.note(sc.caveat, from, until)
	}
	return next, closed
}

// noteRestart keeps the clock of installed updates running until the machine has restarted.
func (s *scanRecord) noteRestart(sc *scan, closed []gap, now int64) {
	if !sc.restart {
		s.Restart = 0
		return
	}
	if s.Restart = cmp.Or(s.Restart, now); len(closed) > 0 {
		s.Restart = min(s.Restart, closed[0].Since)
	}
}

// oldestFixes truncates sorted gaps after n fixes. The oldest fixes decide whether a machine is overdue.
func oldestFixes(gaps []gap, n int) []gap {
	for i, g := range gaps {
		if len(g.fixes) >= n {
			gaps[i].fixes = g.fixes[:n]
			return gaps[:i+1]
		}
		n -= len(g.fixes)
	}
	return gaps
}

// endedBy returns the fix with the version that the machine has now. installed is "" if the machine has
// removed the package or has no inventory.
func (f fix) endedBy(older pkgversion.Order, installed string) fix {
	if older(cmp.Or(installed, f.Version), f.Version) {
		f.ID = "" // the changelog of the later version would list too many fixes
	}
	f.Version = installed
	return f
}

// note records the period for which a scan speaks. It ends the periods of earlier scans, or extends them.
func (s *scanRecord) note(c api.Caveat, from, until int64) {
	oldest := from - int64(observed.Retention.Seconds())
	s.Known = slices.DeleteFunc(slices.Clone(s.Known), func(k [2]int64) bool { return k[1] < oldest })
	s.Spells = slices.DeleteFunc(slices.Clone(s.Spells), func(sp spell) bool { return sp.Until < oldest })
	since := from
	if last := len(s.Known) - 1; last >= 0 && s.Known[last][1] >= from {
		if s.Known[last][1] = from; c.Cause == "" {
			since, s.Known = s.Known[last][0], s.Known[:last]
		}
	}
	if last := len(s.Spells) - 1; last >= 0 && s.Spells[last].Until >= from {
		sp := &s.Spells[last]
		if sp.Until = from; sp.Cause == c.Cause && sp.Restart == s.Restart {
			since, s.Spells = sp.Since, s.Spells[:last]
		} else if sp.Cause == api.CaveatUnread && from-sp.Since < day && (last == 0 || s.Spells[last-1].Restart == 0) { // it would crowd out the spells that matter
			s.Spells = s.Spells[:last]
		}
	}
	if c.Cause == "" || c.Cause == api.CaveatRestart {
		s.Seen = from
	}
	if c.Cause == "" {
		s.Known = append(s.Known, [2]int64{since, until})
		return
	}
	s.Spells = append(s.Spells[max(0, len(s.Spells)-maxSpells+1):], spell{c, since, until, s.Restart})
}

// gapFix is a fix with the start of its gap.
type gapFix struct {
	*fix
	since int64
}

// gapsOf groups fixes into open gaps. Both are sorted.
func gapsOf(all []gapFix) (gaps []gap) {
	slices.SortFunc(all, func(a, b gapFix) int {
		if a.since != b.since {
			return cmp.Compare(a.since, b.since)
		}
		return compareFixes(a.fix, b.fix)
	})
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].since == all[0].since {
			n++
		}
		g := gap{Since: all[0].since, fixes: make([]fix, n)}
		for i := range g.fixes {
			g.fixes[i] = *all[i].fix
		}
		gaps = append(gaps, g)
		all = all[n:]
	}
	return gaps
}

func compareFixes(a, b *fix) int {
	if a.Name != b.Name {
		return cmp.Compare(a.Name, b.Name)
	}
	return cmp.Or(cmp.Compare(a.Arch, b.Arch), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Installed, b.Installed))
}
