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
	"redflag/consensus/state"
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
	if n := c.unexamined(q.selector); n > 0 {
		web.Warn(ctx, fmt.Sprintf("machines that cannot tell whether their services run replaced code, which takes an agent with --system: %d", n))
	}
	h, err := c.load(ctx, utc(q.from))
	if err != nil {
		return nil, err
	}
	c.catchUp(ctx, h, q.now)
	exceptions := c.exceptions(ctx)
	v := view.Of(ctx, c.Replica)
	for a := range c.Replica.AgentsAfter("") {
		if q.selector.Matches(a) {
			all = append(all, ownedSince(h.machines(a, exceptions), v.OwnedSince(a.ID))...)
		}
	}
	return all, nil
}

// unexamined counts the selected machines whose last scan has not looked at all services.
func (c *Compliance) unexamined(selector api.Selector) (n int) {
	st := c.Replica.State()
	st.EachScan(func(id string, inv *api.Inventory, _ []*state.Patch) {
		if inv.ServicesUnknown && inv.Manager != "" {
			a, _, ok := st.Member(id)
			n += web.Btoi(ok && a.RevokedAt.IsZero() && selector.Matches(&a))
		}
	})
	return n
}

func (q query) groupOf(a *api.Agent) string {
	if q.label != "" {
		return a.Labels[q.label]
	}
	return a.Region
}

func summarize(q query, machines []machine) api.Compliance {
	out := api.Compliance{
		From: utc(q.from), To: utc(q.to), LimitDays: int(math.Ceil(q.limitDays)), Total: tally(q, "", machines),
		Groups: []api.ComplianceGroup{}, Overdue: []api.OverdueAgent{}, Caveats: caveats(q.to, machines),
	}
	groups := map[string][]machine{}
	for _, m := range machines {
		groups[q.groupOf(m.Agent)] = append(groups[q.groupOf(m.Agent)], m)
		if s, packages, since := m.at(q.to, q.limitDays); s == overdue {
			out.Overdue = append(out.Overdue, api.OverdueAgent{Agent: m.ID, Region: m.Region, Since: utc(since), Packages: packages})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := tally(q, name, groups[name])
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

// tally counts machines at the end of each day.
func tally(q query, name string, machines []machine) api.ComplianceGroup {
	g := api.ComplianceGroup{Name: name, Fixed: fixTimes(q.period, machines), Days: []api.ComplianceDay{}}
	for start := q.from; start <= q.to; start += day {
		var c api.ComplianceCounts
		for i := range machines {
			s, _, _ := machines[i].at(min(start+day-1, q.to), q.limitDays)
			c.Agents += web.Btoi(s != absent)
			c.Compliant += web.Btoi(s == compliant)
			c.Lacking += web.Btoi(s == missingUpdate || s == overdue)
			c.Overdue += web.Btoi(s == overdue)
			c.Unknown += web.Btoi(s == unknown)
		}
		if c.Agents > 0 || len(g.Days) > 0 {
			g.ComplianceCounts = c
			g.Days = append(g.Days, api.ComplianceDay{Day: utc(start).Format(time.DateOnly), ComplianceCounts: c})
		}
	}
	return g
}

// fixTimes returns the percentiles, by nearest rank, of the gaps that have ended in a period. Updates that were
// rolled back do not count.
func fixTimes(p period, machines []machine) (out api.FixTimes) {
	took := map[int64]int{}
	for _, m := range machines {
		for _, g := range m.gaps {
			if !p.has(g.Until) {
				continue
			}
			for _, f := range g.fixes {
				if !m.isUndone(&g, f) {
					took[g.Until-g.Since]++
					out.Count++
				}
			}
		}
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
