package compliance

import (
	"slices"

	"redflag/internal/distro/sources/pkgversion"
)

// install names an update that has ended a gap.
type install struct {
	name, arch string
	at         int64
}

// isUndone reports whether the update that ended a gap was rolled back later.
func (m *machine) isUndone(g *gap, f *fix) bool {
	return len(m.undone) > 0 && m.undone[install{f.Name, f.Arch, g.Until}]
}

// noteUndone finds the updates of a period that machines have lost again by the period's end. thorough also reads
// their lists of installed packages, which takes long in a large fleet.
func (c *Compliance) noteUndone(machines []machine, q query, thorough bool) {
	orders := orders{}
	for i := range machines {
		m := &machines[i]
		if !slices.ContainsFunc(m.gaps, func(g gap) bool { return q.has(g.Until) }) {
			continue
		}
		var installed func(name, arch string) string
		if thorough && q.endsNow() && m.RevokedAt.IsZero() {
			installed = func(name, arch string) string { return c.Inventory.Newest(m.ID, name, arch) }
		}
		m.findUndone(q.period, orders.of(m.lastScan.manager), installed)
	}
}

// findUndone takes an update for rolled back if a later gap of its package begins with an older version, or if the
// machine has an older version now. The latter matters when the source no longer offers the update. installed may be nil.
func (m *machine) findUndone(p period, older pkgversion.Order, installed func(name, arch string) string) {
	m.undone = map[install]bool{}
	for _, chain := range m.lacksByPackage(p.to) {
		for update := chain; update != nil; update = update.next {
			if !p.has(update.until) || update.Version == "" {
				continue
			}
			isOlder := func(version string) bool { return version != "" && older(version, update.Version) }
			undone := installed != nil && isOlder(installed(update.Name, update.Arch))
			for other := chain; other != nil && !undone; other = other.next {
				isLater := other.until == 0 || other.until > update.until
				undone = isLater && other.Arch == update.Arch && isOlder(other.Installed)
			}
			if undone {
				m.undone[install{update.Name, update.Arch, update.until}] = true
			}
		}
	}
}

// lack is a fix with the end of its gap.
type lack struct {
	*fix
	until int64
	next  *lack // of the same package
}

// lacksByPackage returns the fixes of the gaps that have begun by a time, as a linked list for each name of a package.
func (m *machine) lacksByPackage(by int64) map[string]*lack {
	all := make([]lack, 0, countFixes(m.gaps))
	chains := make(map[string]*lack, cap(all))
	for _, g := range m.gaps {
		if g.Since > by {
			continue
		}
		for i := range g.fixes {
			f := &g.fixes[i]
			all = append(all, lack{f, g.Until, chains[f.Name]})
			chains[f.Name] = &all[len(all)-1]
		}
	}
	return chains
}
