package events

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/node/web"
)

// The number of agents that an event names in a listing, and when the event is shown alone.
const (
	listedAgents = 5
	shownAgents  = 10_000
)

// Events serves the events, and records them while this node is the leader. It is safe for
// concurrent use.
type Events struct {
	cfg Config
	// Own returns what the health checks of this node have found, see Expiry and Unhealthy. Like
	// Lacking, it comes from a part that is created after Events, and must be set before the first request.
	Own func() []state.Finding
	// MissingSince returns, by agent, the time since which the machine has lacked a security update.
	MissingSince func(context.Context) (map[string]time.Time, error)
	// Conditions returns a function that gives the present condition of an agent.
	Conditions func(context.Context) func(*api.Agent) api.Condition
	// Sites returns the findings about sites.
	Sites   func() ([]state.Finding, error)
	results results
}

// Config configures Events. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Presence *presence.Registry
	// Clock returns the present time.
	Clock  func() time.Time
	Logger hclog.Logger
	// WaitOf returns the wait of most commands of a rollout, or nil.
	WaitOf func(ctx context.Context, rolloutID string) *api.Wait
	// AgentsOfSite returns the agents of a site.
	AgentsOfSite func(name string) []string
}

// New returns Events.
func New(cfg Config) *Events { return &Events{cfg: cfg} }

// Unresolved returns the open and the acknowledged events.
func Unresolved(st *state.Machine) []api.FleetEvent {
	var out []api.FleetEvent
	for _, e := range st.UnresolvedEvents() {
		out = append(out, describe(st, e, listedAgents))
	}
	return out
}

// describeFindings returns findings as events. One that the leader has not recorded yet has the ID 0.
func describeFindings(st *state.Machine, found []state.Finding) []api.FleetEvent {
	out := make([]api.FleetEvent, len(found))
	for i, f := range found {
		e, _ := st.LastEvent(f.EventKey)
		if e.State() == api.EventResolved {
			e = state.Event{}
		}
		e.Finding = f
		out[i] = describe(st, &e, listedAgents)
	}
	return out
}

// query selects a page of events.
type query struct {
	state    api.EventState // empty for all
	severity api.Severity   // the lowest severity to include
	since    time.Time
	oldest   bool
	after    uint64
	limit    int
}

func parseQuery(r *http.Request) (q query, err error) {
	v := r.URL.Query()
	q.state, q.severity = api.EventState(v.Get("state")), cmp.Or(api.Severity(v.Get("severity")), api.SeverityInfo)
	q.oldest = v.Get("oldest") == "true"
	if !slices.Contains([]api.EventState{"", api.EventOpen, api.EventAcknowledged, api.EventUnresolved, api.EventResolved}, q.state) {
		return q, api.Errorf(api.CodeInvalid, "%.40q is not a state of events", v.Get("state")).WithHint("use open, acknowledged, unresolved or resolved")
	}
	if q.after, err = strconv.ParseUint(cmp.Or(v.Get("after"), "0"), 10, 64); err != nil {
		return q, web.NotACursor(v.Get("after"))
	}
	if q.since, err = web.Moment(v.Get("since")); err != nil {
		return q, err
	}
	if q.limit, err = web.PageLimit(r); err != nil {
		return q, err
	}
	return q, q.severity.Validate()
}

// candidates returns the events after the cursor, in order. Unresolved events have their own index,
// because there are few of them and they are requested constantly.
func (q *query) candidates(st *state.Machine) iter.Seq[*state.Event] {
	if q.state == "" || q.state == api.EventResolved {
		return st.Events(q.after, !q.oldest)
	}
	all := slices.DeleteFunc(st.UnresolvedEvents(), func(e *state.Event) bool {
		return q.oldest && e.Seq <= q.after || !q.oldest && q.after > 0 && e.Seq >= q.after
	})
	if !q.oldest {
		slices.Reverse(all)
	}
	return slices.Values(all)
}

func (q *query) matches(e *state.Event) bool {
	return (q.state == "" || q.state == api.EventUnresolved || q.state == e.State()) &&
		e.Severity.Rank() >= q.severity.Rank() && !e.ChangedAt.Before(q.since)
}

// List returns a page of events.
func (ev *Events) List(r *http.Request) (any, error) {
	if strings.HasPrefix(r.Header.Get("Accept"), mediaAtom) {
		return ev.Feed(r)
	}
	reader := access.OperatorOf(r.Context())
	says := r.URL.Query()
	if says.Get("notifier") != "" {
		if err := ev.noteNotifier(r.Context(), reader, says); err != nil {
			return nil, err
		}
	}
	list, err := ev.list(r)
	if says.Has("partner") && reader.Sight() == nil {
		list.Partner = receiptOf(ev.cfg.Replica.State(), says.Get("partner"))
	}
	return list, err
}

func (ev *Events) list(r *http.Request) (api.EventList, error) {
	q, err := parseQuery(r)
	if err != nil {
		return api.EventList{}, err
	}
	rp := ev.cfg.Replica
	if rp.Cluster.Stale() > replica.MaxStale && !rp.Cluster.IsLeader() { // an empty list would read as good news
		return api.EventList{}, api.Errorf(api.CodeUnavailable, "node %s %s, so its events are out of date", rp.ID, rp.Silence()).
			WithHint("use another node, or see why: redflag health")
	}
	ctx, st := r.Context(), rp.State()
	cluster, _ := st.Cluster()
	list := api.EventList{Items: []api.FleetEvent{}, Cluster: cluster.ID, Seq: st.Applied()}
	v := view.Of(ctx, rp)
	incidents := ev.incidentsFor(v)
	for e := range q.candidates(st) {
		if !q.matches(e) {
			continue
		}
		if shown, ok := ev.describeFor(v, e, listedAgents); ok {
			incidents.mark(&shown, e)
			list.Items = append(list.Items, ev.withWait(ctx, shown))
		}
		if len(list.Items) == q.limit {
			list.Next = strconv.FormatUint(e.Seq, 10)
			break
		}
	}
	ev.addConditions(ctx, list.Items)
	return list, nil
}

// Show returns one event with its agents.
func (ev *Events) Show(r *http.Request) (any, error) {
	e, err := ev.find(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	v := view.Of(r.Context(), ev.cfg.Replica)
	shown, ok := ev.describeFor(v, e, shownAgents)
	if !ok {
		return nil, noEvent(r.PathValue("id"))
	}
	ev.incidentsFor(v).mark(&shown, e)
	one := []api.FleetEvent{ev.withWait(r.Context(), shown)}
	ev.addConditions(r.Context(), one)
	return one[0], nil
}

// addConditions adds to events the present conditions of their first machines.
func (ev *Events) addConditions(ctx context.Context, events []api.FleetEvent) {
	if !slices.ContainsFunc(events, func(e api.FleetEvent) bool { return len(e.Agents) > 0 }) {
		return
	}
	conditionOf := ev.Conditions(ctx)
	for i := range events {
		e := &events[i]
		e.Conditions = map[string]api.Condition{}
		for _, id := range e.Agents[:min(len(e.Agents), listedAgents)] {
			if a, _, ok := ev.cfg.Replica.State().Member(id); ok {
				e.Conditions[id] = conditionOf(&a)
			}
		}
		e.Advice = cmp.Or(adviceOfCondition(e), e.Advice)
	}
}

// adviceOfCondition returns the next step of an event's first machine, if the event only tells of that condition.
func adviceOfCondition(e *api.FleetEvent) string {
	if e.State == api.EventResolved || len(e.Agents) == 0 {
		return ""
	}
	c := e.Conditions[e.Agents[0]]
	switch {
	case e.Kind == api.EventSecurityOverdue && c.Code == api.ConditionOverdue:
		return c.Next
	case e.Kind == api.EventSecurityUnknown && c.Code == api.ConditionUnknown && !namesSource(e):
		return c.Next
	}
	return ""
}

// withWait adds to the event of a running rollout that waits what it waits for now.
func (ev *Events) withWait(ctx context.Context, e api.FleetEvent) api.FleetEvent {
	if e.Kind != api.EventRolloutWaiting || e.State == api.EventResolved {
		return e
	}
	e.Wait = ev.cfg.WaitOf(ctx, e.Rollout)
	isAboutAll := e.Subject == e.Rollout                             // the wait may be that of other machines than those that miss their windows
	if isAboutAll && e.Wait != nil && e.Wait.Code != waits.Stopped { // the summary names a pause
		e.Summary += ": " + e.Wait.In(time.UTC)
	}
	return e
}

func (ev *Events) find(id string) (*state.Event, error) {
	for e := range ev.cfg.Replica.State().Events(0, true) {
		if strconv.FormatUint(e.ID, 10) == id {
			return e, nil
		}
	}
	return nil, noEvent(id)
}

func noEvent(id string) error {
	return api.Errorf(api.CodeNotFound, "there is no event %.40q", id).WithHint("list the events: redflag events --all")
}

// Acknowledge records that an operator knows of an event.
func (ev *Events) Acknowledge(r *http.Request) (any, error) { return ev.handle(r, false) }

// Resolve closes the event of a failed rollout, a restore, ended services or a removed policy.
func (ev *Events) Resolve(r *http.Request) (any, error) { return ev.handle(r, true) }

func (ev *Events) handle(r *http.Request, resolve bool) (any, error) {
	shown, err := ev.Show(r)
	if err != nil {
		return nil, err
	}
	e, err := ev.find(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if e.State() == api.EventResolved {
		replica.NoteRepeat(r.Context())
		return shown, nil
	}
	by := access.OperatorOf(r.Context())
	if !ev.cfg.Replica.State().IsEventInScope(e.ID, by.Scope) {
		return nil, api.Errorf(api.CodeDenied, "event %d concerns more than the machines of your scope", e.ID).WithHint("ask an operator without a scope")
	}
	if err := ev.cfg.Replica.Ensure(r.Context(), state.TypeHandleEvent, state.HandleEvent{ID: e.ID, By: by.ID, Resolve: resolve}); err != nil {
		return nil, err
	}
	return ev.Show(r)
}
