package sites

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/node/view"
	"redflag/node/web"
)

// forecastDays is the number of past days whose downloads a forecast expects again.
const forecastDays = 30

// Routes returns the routes of this package.
func (s *Sites) Routes() []web.Route {
	return []web.Route{
		{Pattern: "POST " + pathNews, Caller: web.Nodes, Handler: web.WithBody(s.meshNews), MaxBody: api.MaxBody},
		{Pattern: "GET /v1/sites", Caller: web.Operators, Sight: web.Scoped, Handler: s.list, Doc: web.Doc{
			ID: "listSites", Summary: "A page of sites by name, each with its data usage for the current period", Out: web.Page[api.Site]{}, Query: []string{"after"},
		}},
		{Pattern: "GET /v1/sites/{name}", Caller: web.Operators, Sight: web.Scoped, Handler: s.show, Doc: web.Doc{
			ID: "getSite", Summary: "One site with its machines, the days of its period, and earlier periods", Out: api.SiteDetail{},
		}},
	}
}

func (s *Sites) list(r *http.Request) (any, error) {
	_, all := s.visible(r.Context())
	return pageOf(all, r.URL.Query().Get("after")), nil
}

// visible is survey for the sites whose machines the reader sees all.
func (s *Sites) visible(ctx context.Context) (*layout, []api.SiteDetail) {
	v := view.Of(ctx, s.cfg.Replica)
	l, all := s.survey(ctx)
	all = slices.DeleteFunc(all, func(d api.SiteDetail) bool { return !v.Has(d.Agents...) })
	conditionOf := s.Conditions(ctx)
	for i := range all {
		all[i].Conditions = map[api.ConditionCode]int{}
		for _, id := range all[i].Agents {
			a, _, _ := s.cfg.Replica.State().Member(id)
			all[i].Conditions[conditionOf(&a).Code]++
		}
	}
	return l, all
}

// pageSites is large because each page takes a survey of the fleet. It still fits into api.MaxBody.
const pageSites = 2500

func pageOf(all []api.SiteDetail, after string) web.Page[api.Site] {
	page := web.Page[api.Site]{Items: []api.Site{}}
	for _, d := range all {
		if len(page.Items) == pageSites {
			page.Next = page.Items[pageSites-1].Name
			break
		}
		if d.Name > after {
			page.Items = append(page.Items, d.Site)
		}
	}
	return page
}

func (s *Sites) show(r *http.Request) (any, error) {
	name := r.PathValue("name")
	l, all := s.visible(r.Context())
	i := slices.IndexFunc(all, func(d api.SiteDetail) bool { return d.Name == name })
	if i >= 0 {
		return s.withHistory(r.Context(), l.sites[name], all[i])
	}
	hint := "redflag sites lists them"
	var known []string
	for _, d := range all {
		known = append(known, d.Name)
	}
	if m := l.machines[name]; m != nil && slices.Contains(known, m.site) {
		hint = "that machine is in the site " + m.site
	} else if similar := text.Similar(name, known); similar != "" {
		hint = "did you mean " + similar + "? " + hint
	}
	return nil, api.Errorf(api.CodeNotFound, "there is no site %.100q", name).WithHint("%s", hint)
}

// All returns the sites by name, with the current figures of all nodes, and without history.
func (s *Sites) All(ctx context.Context) []api.SiteDetail {
	_, all := s.survey(ctx)
	return all
}

// Usages returns the sites by name as this node knows them, without Online and Lacks. It sends no request.
func (s *Sites) Usages() []api.Site { return s.usages(s.current()) }

func (s *Sites) usages(l *layout) (all []api.Site) {
	now := s.cfg.Clock()
	for _, name := range slices.Sorted(maps.Keys(l.sites)) {
		all = append(all, s.describe(l.sites[name], now))
	}
	return all
}

func (s *Sites) survey(ctx context.Context) (l *layout, all []api.SiteDetail) {
	online, differing := s.hearOfAll(ctx)
	s.takeOwn()
	l = s.regroup() // operators may have labelled or revoked machines that do not poll
	scans, warnings := s.scans(), l.warnings()
	if web.ScopeOf(ctx) != nil { // these name other sites and their machines
		warnings = nil
	}
	for _, site := range s.usages(l) {
		d := api.SiteDetail{Site: site}
		d.Warnings = append(d.Warnings, warnings[d.Name]...)
		d.Warnings = append(d.Warnings, s.bypassWarnings(l.sites[d.Name], &site, scans)...)
		for _, m := range l.sites[d.Name].machines {
			d.Agents = append(d.Agents, m.Agent)
			d.Online += web.Btoi(online[m.Agent])
			d.Lacks.Versions += web.Btoi(differing[m.Agent])
			d.Lacks.Updates += web.Btoi(scans[m.Agent].updates)
			d.Lacks.Security += web.Btoi(scans[m.Agent].security)
			d.Lacks.Unknown += web.Btoi(!scans[m.Agent].known)
		}
		all = append(all, d)
	}
	return l, all
}

// scan is what the last scan of a machine has found.
type scan struct{ known, updates, security, zypper bool }

func (s *Sites) scans() map[string]scan {
	scans, now := map[string]scan{}, s.cfg.Clock()
	s.cfg.Replica.State().EachScan(func(agent string, inv *api.Inventory, _ []*state.Patch) {
		scans[agent] = scan{!inv.Unknown() && now.Sub(inv.At) < api.EvidenceLife, inv.Pending > 0, inv.Security > 0, inv.Manager == "zypper"}
	})
	return scans
}

func (s *Sites) describe(st *site, now time.Time) api.Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.balanceOf(st, now)
	out := api.Site{
		Name: st.name, Region: st.host().Region, Machines: len(st.machines), Nodes: st.nodes, Rate: s.rate(st),
		Bill: b.spent.usage(b.period), Forecast: s.forecast(st, &b, now),
		MonthlyLimit: b.limit, Reserve: b.reserve(), Left: b.free(), Margin: b.margin(), Waiting: len(s.waiting(st, &b, now)),
	}
	out.DownloadLimit, out.UploadLimit = s.cfg.Replica.State().SettingsFor(st.host().SettingsTarget).SiteCaps(now)
	for _, m := range st.machines {
		out.Uncounted += web.Btoi(!m.counted)
	}
	out.Warnings = append(usageWarnings(&out, &b), s.voterWarnings(st, b.limit)...)
	if f := s.lastSpread(st, now); f != nil {
		out.Rate = f.linkRate(out.Rate)
	}
	if w := s.wasteOf(st, now); w != nil {
		out.Copies = w.expected
		if w.certain {
			out.Warnings = append(out.Warnings, w.warning())
		}
	}
	return out
}

// rate returns the median of what the machines of a site have measured, or 0. The caller holds mu.
func (s *Sites) rate(st *site) api.Rate {
	var rates []int64
	for _, m := range st.machines {
		if a := s.accounts[m.Agent]; a != nil && a.Meter.Rate > 0 {
			rates = append(rates, a.Meter.Rate)
		}
	}
	if len(rates) == 0 || len(st.nodes) > 0 { // they have measured the way to their node
		return 0
	}
	slices.Sort(rates)
	return api.Rate(rates[(len(rates)-1)/2])
}

// forecast returns the total at the end of the period, if downloads go on as in the last weeks. The caller holds mu.
func (s *Sites) forecast(st *site, b *balance, now time.Time) int64 {
	tomorrow := dayOf(now) + 1
	downloads := s.spent(st, period{tomorrow - forecastDays, tomorrow}).counts.Downloads() / forecastDays * int64(b.period.until-tomorrow)
	if b.limit > 0 {
		downloads = min(downloads, b.left())
	}
	return b.spent.counts.Total() + b.upkeep + downloads
}

func (s *Sites) withHistory(ctx context.Context, st *site, d api.SiteDetail) (api.SiteDetail, error) {
	s.mu.Lock()
	billingDay := s.termsOf(st).billingDay
	s.mu.Unlock()
	first := dayOf(d.Bill.From)
	days, earlier := make([]tally, max(0, dayOf(s.cfg.Clock())-first)+1), map[period]*tally{}
	for _, id := range st.stays {
		entries, err := s.history(ctx, id)
		if err != nil {
			return d, err
		}
		for _, e := range entries {
			if e.Day >= first {
				days[min(int(e.Day-first), len(days)-1)].add(e)
				continue
			}
			p := periodOf(e.Day, billingDay)
			earlier[p] = cmp.Or(earlier[p], &tally{})
			earlier[p].add(e)
		}
	}
	for i := range days {
		d.Days = append(d.Days, days[i].usage(period{first + day(i), first + day(i) + 1}))
	}
	d.Earlier = []api.Bill{}
	for p, sum := range earlier {
		d.Earlier = append(d.Earlier, sum.usage(p))
	}
	slices.SortFunc(d.Earlier, func(a, b api.Bill) int { return b.From.Compare(a.From) })
	return d, nil
}
