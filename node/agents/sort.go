package agents

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/nodes"
	"redflag/node/web"
)

// position is the place of an agent in a sorted listing. A cursor is a position and not a count,
// so agents that enrol between two pages do not shift the others.
type position struct{ key, id string }

func (p position) cursor() string { return p.id + "/" + p.key }

// sorted returns a page of agents sorted by a column, in reverse order if by begins
// with "-". Agents with the same value are sorted by ID.
func (ag *Agents) sorted(ctx context.Context, by, after string, limit int, match func(*api.Agent) bool) (web.Page[api.Agent], error) {
	page := web.Page[api.Agent]{Items: []api.Agent{}}
	column, reverse := strings.CutPrefix(by, "-")
	keyOf, err := ag.sortKey(ctx, column)
	if err != nil {
		return page, err
	}
	id, key, continued := strings.Cut(after, "/")
	if after != "" && !continued {
		return page, web.NotACursor(after)
	}
	compare := func(a, b position) int {
		if reverse {
			a.key, b.key = b.key, a.key
		}
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.id, b.id))
	}
	st := ag.replica.State()
	var rest []position
	st.Agents("", 1, func(a *api.Agent) bool { // unlike EachAgent, this visits revoked agents too
		if p := (position{keyOf(a), a.ID}); match(a) && (!continued || compare(p, position{key, id}) > 0) {
			rest = append(rest, p)
		}
		return false
	})
	slices.SortFunc(rest, compare)
	if len(rest) > limit {
		rest, page.Next = rest[:limit], rest[limit-1].cursor()
	}
	for _, p := range rest {
		if a, ok := st.Agent(p.id); ok {
			page.Items = append(page.Items, a)
		}
	}
	return page, nil
}

// sortKey returns a function that yields a column's value as a string that sorts like the value.
func (ag *Agents) sortKey(ctx context.Context, column string) (func(*api.Agent) string, error) {
	switch column {
	case "id":
		return func(a *api.Agent) string { return a.ID }, nil
	case "region":
		return func(a *api.Agent) string { return a.Region }, nil
	case "condition":
		return ag.conditionKey(ctx), nil
	case "activity":
		return ag.activityKey(ctx), nil
	case "system":
		return ag.scanKey(func(inv *api.Inventory) string { return strings.ToLower(cmp.Or(inv.OS.Name, inv.OS.ID)) }), nil
	case "updates":
		return ag.scanKey(func(inv *api.Inventory) string {
			return fmt.Sprintf("%06d.%06d.%d", inv.Security, inv.Pending, web.Btoi(inv.Problem != ""))
		}), nil
	}
	return nil, api.Errorf(api.CodeInvalid, "agents cannot be sorted by %.40q", column).
		WithHint("use id, region, condition, activity, system or updates; -updates is the reverse order")
}

// conditionKey sorts the most urgent condition first.
func (ag *Agents) conditionKey(ctx context.Context) func(*api.Agent) string {
	keys, conditionOf := map[string]string{}, ag.Conditions.Lookup(ctx)
	for a := range ag.replica.AgentsAfter("") {
		keys[a.ID] = fmt.Sprintf("%02d", slices.Index(api.ConditionCodes, conditionOf(a).Code))
	}
	return func(a *api.Agent) string { return keys[a.ID] }
}

// scanKey sorts by a value of the last scan. Agents without a scan come first.
func (ag *Agents) scanKey(of func(*api.Inventory) string) func(*api.Agent) string {
	keys := map[string]string{}
	ag.replica.State().EachScan(func(id string, inv *api.Inventory, _ []*state.Patch) { keys[id] = of(inv) })
	return func(a *api.Agent) string { return keys[a.ID] }
}

// byConcern lists the activities of online agents, starting with those that need an operator.
var byConcern = []api.Activity{api.ActivityFailing, api.ActivityDegraded, api.ActivityInstalling, api.ActivityDownloading, api.ActivityIdle}

// activityKey sorts by byConcern. Silent agents come first, and so do the agents of nodes that
// do not answer.
func (ag *Agents) activityKey(ctx context.Context) func(*api.Agent) string {
	keys := map[string]string{}
	add := func(online activities) {
		for rank, activity := range byConcern {
			for _, id := range online[activity] {
				keys[id] = strconv.Itoa(rank)
			}
		}
	}
	add(ag.activitiesHere())
	for _, a := range nodes.Ask[activities](ctx, ag.nodes, nodes.Request{Path: "/v1/mesh/activities"}) {
		add(a.Value)
	}
	return func(a *api.Agent) string { return keys[a.ID] }
}

// activities holds the IDs of online agents, by activity.
type activities map[api.Activity][]string

func (ag *Agents) activitiesHere() activities {
	online := activities{}
	ag.presence.EachOnline(api.Selector{All: true}, func(a *api.Agent, p *api.Presence) {
		online[p.Activity] = append(online[p.Activity], a.ID)
	})
	return online
}

// MeshActivities tells another node what the online agents of this node are doing.
func (ag *Agents) MeshActivities(*http.Request) (any, error) { return ag.activitiesHere(), nil }
