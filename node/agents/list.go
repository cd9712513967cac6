package agents

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/view"
	"redflag/node/web"
)

// ListAgents returns a page of the agents that match a query, with their last polls.
func (ag *Agents) ListAgents(r *http.Request, limit int) (any, error) {
	conditionOf := ag.Conditions.Lookup(r.Context())
	match, err := ag.filter(r, conditionOf)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	var page web.Page[api.Agent]
	if by := q.Get("sort"); by == "" || by == "id" { // the store is already sorted by ID
		page = web.NewPage(ag.replica.State().Agents(q.Get("after"), limit, match), limit, func(a api.Agent) string { return a.ID })
	} else if page, err = ag.sorted(r.Context(), by, q.Get("after"), limit, match); err != nil {
		return nil, err
	}
	ag.addPolls(r.Context(), page.Items)
	addConditions(page.Items, conditionOf)
	if q.Get("scan") == "true" {
		ag.addScans(page.Items)
	}
	if q.Get("caps") == "true" {
		ag.addRateLimits(page.Items)
	}
	return page, nil
}

// filter returns a function that reports whether an agent matches a query.
func (ag *Agents) filter(r *http.Request, conditionOf func(*api.Agent) api.Condition) (func(*api.Agent) bool, error) {
	selector, err := web.SelectorOf(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	wanted, err := ag.withCondition(api.ConditionCode(q.Get("condition")), conditionOf)
	if err != nil {
		return nil, err
	}
	words := strings.Fields(strings.ToLower(q.Get("search")))
	var differing, online, inSite map[string]bool
	if site := q.Get("site"); site != "" {
		inSite = ag.inSite(r.Context(), site)
	}
	if q.Get("differing") == "true" {
		differing = setOf(ag.desiredEverywhere(r.Context(), api.Selector{All: true}).Differing)
	}
	if q.Get("silent") == "true" {
		online = setOf(ag.presence.OnlineIDs(r.Context()))
	}
	return func(a *api.Agent) bool {
		lacks := func(word string) bool { return !strings.Contains(strings.ToLower(a.ID), word) }
		if online[a.ID] || !isAmong(differing, a.ID) {
			return false
		}
		if !isAmong(wanted, a.ID) || !isAmong(inSite, a.ID) {
			return false
		}
		return selector.Matches(a) && !slices.ContainsFunc(words, lacks)
	}, nil
}

// isAmong takes a nil set for all agents.
func isAmong(set map[string]bool, id string) bool { return set == nil || set[id] }

// withCondition returns the agents that have a condition, or nil without a code.
func (ag *Agents) withCondition(code api.ConditionCode, conditionOf func(*api.Agent) api.Condition) (map[string]bool, error) {
	if code == "" {
		return nil, nil //nolint:nilnil // see isAmong
	}
	if !slices.Contains(api.ConditionCodes, code) {
		return nil, api.Errorf(api.CodeInvalid, "%.40q is not a condition", string(code)).WithHint("use one of %s", strings.Trim(fmt.Sprint(api.ConditionCodes), "[]"))
	}
	found := map[string]bool{}
	for a := range ag.replica.AgentsAfter("") {
		found[a.ID] = conditionOf(a).Code == code
	}
	return found, nil
}

// inSite returns the agents of a site, by the name under which the reader knows it.
func (ag *Agents) inSite(ctx context.Context, site string) map[string]bool {
	siteOf := ag.Sites(view.Of(ctx, ag.replica))
	found := map[string]bool{}
	for a := range ag.replica.AgentsAfter("") {
		found[a.ID] = siteOf(a.ID) == site
	}
	return found
}

func setOf(ids []string) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// addRateLimits adds to each agent the caps that its polls get.
func (ag *Agents) addRateLimits(agents []api.Agent) {
	for i := range agents {
		settings := ag.replica.State().SettingsFor(agents[i].Target())
		agents[i].Caps = &api.AgentCaps{
			Download: settings.Get(api.SettingAgentDownload),
			Upload:   settings.Get(api.SettingAgentUpload),
			Schedule: settings.Get(api.SettingAgentSchedule),
		}
	}
}

// addScans adds the last scan to each agent, without the scan's lists, which can be long. One service is enough
// to show that a restart is needed.
func (ag *Agents) addScans(agents []api.Agent) {
	for i := range agents {
		if inv, ok := ag.replica.State().Inventory(agents[i].ID); ok {
			agents[i].Inventory = &api.Inventory{
				At: inv.At, OS: inv.OS, Manager: inv.Manager, Refreshed: inv.Refreshed,
				Pending: inv.Pending, Security: inv.Security, Problem: inv.Problem, Reboot: inv.Reboot,
				Blind: blindness(inv), Services: inv.Services[:min(len(inv.Services), 1)],
			}
		}
	}
}

// blindness returns Inventory.Blind, also for a scan that is old or does not set it.
func blindness(inv *api.Inventory) api.Caveat {
	if inv.Unknown() { // Problem says so
		return api.Caveat{}
	}
	return inv.BlindAt(time.Now())
}
