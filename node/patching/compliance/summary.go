package compliance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"redflag/api"
	"redflag/node/view"
	"redflag/node/web"
)

// Limits that keep a response below api.MaxBody.
const (
	maxOverdue   = 1000
	maxReasons   = 20     // for each cause
	maxCauses    = 20     // agents can send any
	maxGroupDays = 25_000 // total over all groups
)

// machines returns the selected machines, also replaced ones, sorted by agent. It includes the scans that
// the leader has not recorded yet.
func (c *Compliance) machines(ctx context.Context, q query) (all []machine, err error) {
	c.warnUnlessCurrent(ctx)
	h, err := c.since(ctx, utc(q.from), q.now)
	if err != nil {
		return nil, err
	}
	exceptions := c.exceptions(ctx)
	v := view.Of(ctx, c.Replica)
	unexamined := 0
	for a := range c.Replica.AgentsAfter("") {
		if q.selector.Matches(a) {
			all = append(all, ownedSince(h.machines(a, exceptions), v.OwnedSince(a.ID))...)
			last := h.lastScans[a.ID]
			unexamined += web.Btoi(last.servicesUnknown && last.manager != "" && a.RevokedAt.IsZero())
		}
	}
	if unexamined > 0 {
		web.Warn(ctx, fmt.Sprintf("machines that cannot tell whether their services run replaced code, which takes an agent with --system: %d", unexamined))
	}
	return all, nil
}

func (q query) groupOf(a *api.Agent) string {
	if q.label != "" {
		return a.Labels[q.label]
	}
	return a.Region
}

func summarize(q query, machines []machine) api.Compliance {
	out := api.Compliance{
		From: utc(q.from), To: utc(q.to), LimitDays: int(math.Ceil(q.limitDays)),
		Groups: []api.ComplianceGroup{}, Overdue: []api.OverdueAgent{}, Caveats: caveats(q.to, machines),
	}
	total := newTally(q.period)
	groups := map[string]*tally{}
	for i := range machines {
		m := &machines[i]
		name := q.groupOf(m.Agent)
		if groups[name] == nil {
			groups[name] = newTally(q.period)
		}
		m.countDays(q, total, groups[name])
		m.countFixTimes(q, total, groups[name])
		if s, packages, since := m.at(q.to, q.limitDays); s == overdue {
			out.Overdue = append(out.Overdue, api.OverdueAgent{Agent: m.ID, Region: m.Region, Since: utc(since), Packages: packages})
		}
	}
	out.Total = total.group(q.period, "")
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := groups[name].group(q.period, name)
		if len(g.Days) == 0 {
			continue
		}
		if len(groups)*len(out.Total.Days) > maxGroupDays {
			g.Days = []api.ComplianceDay{}
		}
		out.Groups = append(out.Groups, g)
	}
	slices.SortStableFunc(out.Overdue, func(a, b api.OverdueAgent) int { return a.Since.Compare(b.Since) })
	out.Overdue = out.Overdue[:min(len(out.Overdue), maxOverdue)]
	return out
}

// dailyCounts is the part of summarize that a chart needs.
func dailyCounts(q query, machines []machine) api.Compliance {
	total := newTally(q.period)
	for i := range machines {
		machines[i].countDays(q, total)
	}
	out := summarize(q, nil)
	out.Total = total.group(q.period, "")
	return out
}

// caveats groups machines by why they are not compliant at a time.
func caveats(at int64, machines []machine) (all []api.CaveatGroup) {
	groups := map[api.CaveatCause]api.CaveatGroup{}
	for _, m := range machines {
		c := m.caveat(at)
		if c.Cause == "" {
			continue
		}
		g, ok := groups[c.Cause]
		if !ok {
			g = api.CaveatGroup{Cause: c.Cause, Meaning: c.Cause.Meaning(), Reasons: map[string]string{}}
		}
		if g.Agents++; g.Agents <= maxReasons {
			g.Reasons[m.ID] = c.Reason
		}
		groups[c.Cause] = g
	}
	all = slices.SortedFunc(maps.Values(groups), func(a, b api.CaveatGroup) int {
		return cmp.Or(cmp.Compare(b.Agents, a.Agents), cmp.Compare(a.Cause, b.Cause))
	})
	return all[:min(len(all), maxCauses)]
}

// tally has the figures of some machines.
type tally struct {
	days []api.ComplianceCounts // at the end of each day of the period
	took map[int64]int          // the number of fixes, by the seconds that they took
}

func newTally(p period) *tally {
	return &tally{days: make([]api.ComplianceCounts, (p.to-p.from)/day+1), took: map[int64]int{}}
}

// countDays adds the machine's status on each day to some tallies.
func (m *machine) countDays(q query, tallies ...*tally) {
	for i, start := 0, q.from; start <= q.to; i, start = i+1, start+day {
		s, _, _ := m.at(min(start+day-1, q.to), q.limitDays)
		for _, t := range tallies {
			c := &t.days[i]
			c.Agents += web.Btoi(s != absent)
			c.Compliant += web.Btoi(s == compliant)
			c.Lacking += web.Btoi(s == missingUpdate || s == overdue)
			c.Overdue += web.Btoi(s == overdue)
			c.Unknown += web.Btoi(s == unknown)
		}
	}
}

// countFixTimes adds the updates that the machine has installed to some tallies.
func (m *machine) countFixTimes(q query, tallies ...*tally) {
	for i := range m.gaps {
		g := &m.gaps[i]
		if n := m.patched(q.period, g); n > 0 {
			for _, t := range tallies {
				t.took[g.Until-g.Since] += n
			}
		}
	}
}

// patched returns the number of a gap's updates that the machine has installed in a period, and not rolled back.
func (m *machine) patched(p period, g *gap) (n int) {
	if !p.has(g.Until) {
		return 0
	}
	for i := range g.fixes {
		n += web.Btoi(!m.isUndone(g, &g.fixes[i]))
	}
	return n
}

// group returns the figures from the first day with a machine.
func (t *tally) group(p period, name string) api.ComplianceGroup {
	g := api.ComplianceGroup{Name: name, Fixed: fixTimes(t.took), Days: []api.ComplianceDay{}}
	for i, c := range t.days {
		if c.Agents > 0 || len(g.Days) > 0 {
			g.ComplianceCounts = c
			g.Days = append(g.Days, api.ComplianceDay{Day: utc(p.from + int64(i)*day).Format(time.DateOnly), ComplianceCounts: c})
		}
	}
	return g
}

// fixTimes returns the percentiles of tally.took, by nearest rank.
func fixTimes(took map[int64]int) (out api.FixTimes) {
	for _, n := range took {
		out.Count += n
	}
	faster := 0
	for _, seconds := range slices.Sorted(maps.Keys(took)) {
		if 2*faster < out.Count {
			out.MedianSeconds = seconds
		}
		if 100*faster < 95*out.Count {
			out.P95Seconds = seconds
		}
		faster += took[seconds]
	}
	return out
}
