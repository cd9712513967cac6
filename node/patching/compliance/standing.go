package compliance

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/internal/sources/pkgversion"
	"redflag/node/observed"
)

// Times in this package are Unix seconds.
const (
	day = 24 * 60 * 60
	// scanLife is how long a scan counts as proof that a machine lacks nothing. It covers weekly scans.
	scanLife = 8 * day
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
}

// gap is a period in which a machine lacked some security updates.
type gap struct {
	Set   string `cbor:"1,keyasint"` // hash of fixes, which are stored once for all machines
	Since int64  `cbor:"2,keyasint"`
	Until int64  `cbor:"3,keyasint,omitempty"` // 0 while the gap is open

	fixes []fix
}

func (g *gap) covers(at int64) bool { return g.Since <= at && (g.Until == 0 || at < g.Until) }

// standing is what is known of a machine after its last scan.
type standing struct {
	Scan int64 `cbor:"1,keyasint"` // identifies the last scan, see stampOf
	Seen int64 `cbor:"2,keyasint"` // when the last scan with an answer was noticed
	// Known lists the periods in which the machine had a recent scan, as start and end.
	Known [][2]int64 `cbor:"3,keyasint,omitempty"`
	Open  []gap      `cbor:"4,keyasint,omitempty"`
	// Doubt says that an update has disappeared from the scan although the machine still has the old version.
	// Either its package lists are damaged, or its new inventory has not arrived yet.
	Doubt bool `cbor:"5,keyasint,omitempty"`
}

// scan holds the relevant parts of a machine's last scan.
type scan struct {
	stamp    int64
	at       int64 // by the machine's clock
	answered bool  // a package manager has answered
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
func (s standing) advance(sc *scan, now int64) (next standing, closed []gap) {
	next = standing{Scan: sc.stamp, Seen: s.Seen, Known: s.Known}
	if sc.stamp != s.Scan {
		next.noteScan(sc, now)
	}
	offers := map[[2]string]offer{}
	for _, o := range sc.offers {
		offers[[2]string{o.Name, o.Arch}] = o
	}
	for _, g := range s.Open {
		for _, f := range g.fixes {
			key := [2]string{f.Name, f.Arch}
			o, offered := offers[key]
			installed := o.Installed
			if !offered {
				installed = sc.newest(f.Name, f.Arch)
			}
			switch lacks := installed != "" && sc.older(installed, f.Needed); {
			case lacks && offered: // a newer update does not reset the clock
				o.Needed = f.Needed
				next.Open = addFix(next.Open, o.fix, g.Since, 0)
				delete(offers, key)
			case lacks || !sc.answered:
				next.Open, next.Doubt = addFix(next.Open, f, g.Since, 0), next.Doubt || lacks
				delete(offers, key)
			default:
				closed = addFix(closed, f.endedBy(sc.older, installed), g.Since, max(now, g.Since))
			}
		}
	}
	for _, o := range offers {
		if o.security { // the update was not missing at the previous scan
			next.Open = addFix(next.Open, o.fix, min(now, max(o.since, s.Seen)), 0)
		}
	}
	next.Open = oldestFixes(next.Open, maxOpen)
	return next, closed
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

// noteScan extends the period in which the machine's status is known, or ends that period after a failed scan.
func (s *standing) noteScan(sc *scan, now int64) {
	oldest := now - int64(observed.Retention.Seconds())
	s.Known = slices.DeleteFunc(slices.Clone(s.Known), func(k [2]int64) bool { return k[1] < oldest })
	from, until := now, now
	if sc.answered {
		if s.Seen == 0 { // the first scan may be older than the history
			from = min(now, sc.at)
		}
		s.Seen, until = from, from+scanLife
	}
	if last := len(s.Known) - 1; last >= 0 && s.Known[last][1] >= from {
		s.Known[last][1] = until
	} else if sc.answered {
		s.Known = append(s.Known, [2]int64{from, until})
	}
}

func addFix(gaps []gap, f fix, since, until int64) []gap {
	i, ok := slices.BinarySearchFunc(gaps, since, func(g gap, since int64) int { return cmp.Compare(g.Since, since) })
	if !ok {
		gaps = slices.Insert(gaps, i, gap{Since: since, Until: until})
	}
	at, _ := slices.BinarySearchFunc(gaps[i].fixes, f, compareFixes)
	gaps[i].fixes = slices.Insert(gaps[i].fixes, at, f)
	return gaps
}

func compareFixes(a, b fix) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Arch, b.Arch), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Installed, b.Installed))
}
