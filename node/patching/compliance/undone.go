package compliance

import (
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/pkgversion"
)

// install names an update that has ended a gap.
type install struct {
	name, arch string
	at         int64
}

// isUndone reports whether the update that ended a gap was rolled back later.
func (m *machine) isUndone(g *gap, f fix) bool { return m.undone[install{f.Name, f.Arch, g.Until}] }

// noteUndone finds the updates of a period that machines have lost again by the period's end. thorough also reads
// their lists of installed packages, which takes long in a large fleet.
func (c *Compliance) noteUndone(machines []machine, q query, thorough bool) {
	managers := map[string]string{}
	c.Replica.State().EachScan(func(id string, inv *api.Inventory, _ []*state.Patch) { managers[id] = inv.Manager })
	for i := range machines {
		m := &machines[i]
		if !slices.ContainsFunc(m.gaps, func(g gap) bool { return q.has(g.Until) }) {
			continue
		}
		var installed map[[2]string]string
		if thorough && q.endsNow() && m.RevokedAt.IsZero() {
			installed = c.Inventory.NewestOf(m.ID)
		}
		m.findUndone(q.period, sources.OfManager(managers[m.ID]).Older, installed)
	}
}

// findUndone takes an update for rolled back if a later gap of its package begins with an older version, or if the
// machine has an older version now. The latter matters when the source no longer offers the update.
func (m *machine) findUndone(p period, older pkgversion.Order, installed map[[2]string]string) {
	type later struct {
		gap       *gap
		installed string
	}
	byPackage := map[[2]string][]later{}
	for i := range m.gaps {
		if g := &m.gaps[i]; g.Since <= p.to {
			for _, f := range g.fixes {
				key := [2]string{f.Name, f.Arch}
				byPackage[key] = append(byPackage[key], later{g, f.Installed})
			}
		}
	}
	m.undone = map[install]bool{}
	for i := range m.gaps {
		g := &m.gaps[i]
		if !p.has(g.Until) {
			continue
		}
		for _, f := range g.fixes {
			versions := []string{installed[[2]string{f.Name, f.Arch}]}
			for _, l := range byPackage[[2]string{f.Name, f.Arch}] {
				if l.gap.Until == 0 || l.gap.Until > g.Until {
					versions = append(versions, l.installed)
				}
			}
			for _, v := range versions {
				if v != "" && f.Version != "" && older(v, f.Version) {
					m.undone[install{f.Name, f.Arch, g.Until}] = true
				}
			}
		}
	}
}
