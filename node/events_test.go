package node

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica"
)

// event waits for an event of a kind in a state.
func (r *running) event(kind api.EventKind, state api.EventState) api.FleetEvent {
	r.t.Helper()
	var list api.EventList
	i := -1
	require.True(r.t, eventually(func() bool {
		list = api.EventList{}
		require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodGet, "/v1/events?state="+string(state), nil, &list))
		i = slices.IndexFunc(list.Items, func(e api.FleetEvent) bool { return e.Kind == kind })
		return i >= 0
	}), "no %s is %s", kind, state)
	return list.Items[i]
}

// fails makes the agent's command of a rollout fail.
func (m *member) fails(rollout string) {
	m.t.Helper()
	m.awaitCommand()
	require.Nil(m.t, m.sends(api.Report{
		ID: rollout, CommandID: api.CommandID(rollout, m.id), State: api.StateRolledBack, At: time.Now(),
		Failure: &api.Failure{Class: api.ErrorHealth, Message: "exit 3"},
	}))
}

func TestHealthAgreesWithRollouts(t *testing.T) {
	t.Parallel()
	r := start(t)
	m, other := r.member("a1"), r.member("a2")
	r.order("failed", api.Plan{}, m.id)
	require.Equal(t, api.StatusOK, r.check("rollouts").Status)
	m.fails("failed")
	require.Equal(t, "a1: exit 3 (the machine has undone the update by itself); rollout failed (scan) failed on 1 of 1 machine", r.check("rollouts").Detail, "without a delay")
	r.becomes("rollouts", api.StatusWarn)
	e := r.event(api.EventRolloutFailed, api.EventOpen)
	_, metrics := r.ask(http.MethodGet, "/metrics", nil)
	require.Contains(t, string(metrics), `redflag_events{kind="rollout_failed",state="open"} 1`)
	r.do(fmt.Sprintf("/v1/events/%d/acknowledge", e.ID), nil, &e)
	require.Equal(t, api.Founder, e.AcknowledgedBy)
	r.says("rollouts", api.StatusOK, "acknowledged: a1: exit 3")

	r.order("halted", api.Plan{MaxFailurePercent: 10}, m.id, other.id)
	m.fails("halted")
	r.order("running", api.Plan{}, m.id, other.id)
	m.fails("running")
	require.Regexp(t, "^rollout halted has halted: .*; rollout running fails", r.check("queue").Detail)
}

func TestRestartLoopIsInHealthAndFeeds(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingPollIdle: "6s", api.SettingSilentAfter: "1h"})
	m := r.member("a1")
	for i := range 5 {
		m.client.Instance = fmt.Sprint("process-", i)
		m.poll(api.PollRequest{})
	}
	const summary = "a1: the RedFlag agent is restarting in a loop"
	require.Equal(t, summary, r.says("agents", api.StatusWarn, summary).Detail)

	_, b := r.ask(http.MethodGet, "/v1/events", nil)
	r.document().allows("get", "/v1/events", "200", "application/json", b)
	var feed struct {
		XMLName xml.Name `xml:"http://www.w3.org/2005/Atom feed"`
		Titles  []string `xml:"entry>title"`
	}
	_, b = r.ask(http.MethodGet, "/v1/events.atom", nil)
	require.NoError(t, xml.Unmarshal(b, &feed))
	require.Equal(t, []string{"warning: " + summary}, feed.Titles)
	for _, query := range []string{"state=closed", "severity=loud", "after=-1", "since=soon", "limit=0"} {
		resp, _ := r.ask(http.MethodGet, "/v1/events?"+query, nil)
		require.Equal(t, http.StatusBadRequest, resp.StatusCode, query)
	}
}

func TestExpiryIsAnEvent(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.set(map[api.SettingKey]string{api.SettingPollIdle: "1s"})
	clock.by.Store(int64(replica.CertificateLife(api.Settings{}) + time.Hour))
	require.Contains(t, r.event(api.EventExpiryDue, api.EventOpen).Summary, "the certificate of node n1 was not renewed")
	clock.by.Store(0)
	r.event(api.EventExpiryNear, api.EventResolved)
}

func TestOverdueSecurityUpdate(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	m := r.member("a1")
	scans := func(id string, updates ...api.PackageUpdate) {
		r.order(id, api.Plan{}, m.id)
		m.awaitCommand()
		require.Nil(t, m.sends(api.Report{ID: id, CommandID: api.CommandID(id, m.id), State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{
			At: time.Now(), Manager: "apt", Pending: len(updates), Security: len(updates), Updates: updates,
		}}))
	}
	scans("s1", api.PackageUpdate{Name: "libssl3", Installed: "1", Candidate: "2", Security: true})
	clock.by.Store(int64(8 * day))
	r.event(api.EventSecurityOverdue, api.EventOpen)
	require.Regexp(t, "^a1 has overdue security updates, ", r.becomes("patches", api.StatusWarn).Detail)
	scans("s2")
	r.event(api.EventSecurityOverdue, api.EventResolved)
}

// A blind machine is an event at once. An update that is kept back is overdue, except while it is accepted.
func TestBlindAndAccepted(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	m := r.member("a1")
	r.order("s1", api.Plan{}, m.id)
	m.awaitCommand()
	require.Nil(t, m.sends(api.Report{ID: "s1", CommandID: api.CommandID("s1", m.id), State: api.StateSucceeded, At: time.Now(), Inventory: &api.Inventory{
		At: time.Now(), Manager: "apt", Pending: 1, Security: 1, Blind: api.Caveat{Cause: api.CaveatUnsupported, Reason: "since 2022"},
		Updates: []api.PackageUpdate{{Name: "libssl3", Installed: "1", Candidate: "2", Security: true, Kept: api.KeptPin}},
	}}))
	require.Equal(t, "a1 cannot see all security updates (no longer supported)", r.event(api.EventSecurityUnknown, api.EventOpen).Summary)
	clock.by.Store(int64(8 * day))
	r.event(api.EventSecurityOverdue, api.EventOpen)

	status := func(method, path string, body any) int {
		resp, _ := r.ask(method, path, body)
		return resp.StatusCode
	}
	req := api.AcceptRequest{Packages: []string{"libssl*"}, Selector: api.Selector{All: true}, Reason: "the till", Until: time.Now().AddDate(2, 0, 0)}
	require.Equal(t, http.StatusBadRequest, status(http.MethodPost, "/v1/acceptances", req), "two years")
	req.Until = time.Now().Add(time.Hour)
	require.Equal(t, http.StatusOK, status(http.MethodPost, "/v1/acceptances", req))
	r.event(api.EventSecurityOverdue, api.EventResolved)
	require.Equal(t, http.StatusNotFound, status(http.MethodDelete, "/v1/acceptances/2", nil))
	require.Less(t, status(http.MethodDelete, "/v1/acceptances/1", nil), http.StatusMultipleChoices)
	r.event(api.EventSecurityOverdue, api.EventOpen)
	_, metrics := r.ask(http.MethodGet, "/metrics", nil)
	require.Contains(t, string(metrics), `redflag_compliance_machines{cause="no_longer_supported",status="lacking"} 1`)
}

func TestStoppedNotifierIsInHealth(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.says("notifiers", api.StatusOK, "no redflag notify")
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/events?notifier=ok", nil, &api.EventList{}))
	r.says("notifiers", api.StatusOK, "alerts are sent, but only one computer can raise the alarm")
	second := r.create(api.CreateOperatorRequest{ID: "second", Role: api.OperatorViewer, TTL: api.Duration(9 * day)})
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/events?notifier=ok&computer=laptop", nil, &api.EventList{}))
	require.NoError(t, second.Do(t.Context(), http.MethodGet, "/v1/events?notifier=ok&computer=laptop", nil, &api.EventList{}))
	customer := r.create(api.CreateOperatorRequest{ID: "customer", Role: api.OperatorViewer, TTL: api.Duration(day), Scope: &api.Selector{Agents: []string{"a1"}}})
	require.NoError(t, customer.Do(t.Context(), http.MethodGet, "/v1/events?notifier=ok&computer=shop", nil, &api.EventList{}))
	r.says("notifiers", api.StatusOK, "only laptop can raise the alarm")
	require.NoError(t, second.Do(t.Context(), http.MethodGet, "/v1/events?notifier=ok&computer=eu1", nil, &api.EventList{}))
	r.says("notifiers", api.StatusOK, "alerts are sent from 2 places")
	clock.by.Store(int64(2 * day))
	require.Contains(t, r.says("notifiers", api.StatusWarn, "has not read the events").Advice, "systemctl restart redflag-notify")
}

func TestHaltNamesItsMachineOnlyToThoseWhoSeeIt(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.set(map[api.SettingKey]string{api.SettingPollIdle: "1s"})
	canary, till := r.member("canary"), r.member("till")
	r.order("january", api.Plan{MaxFailurePercent: 10}, canary.id, till.id)
	canary.fails("january")
	e := r.event(api.EventRolloutHalted, api.EventOpen)
	require.Regexp(t, "^canary: exit 3 ", e.Summary)
	require.Equal(t, "rollout/january", e.Incident)
	require.Contains(t, e.Conditions, "canary")

	eventsOf := func(machine string) string {
		reader := r.create(api.CreateOperatorRequest{
			ID: "of-" + machine, Role: api.OperatorRuns, Scope: &api.Selector{Agents: []string{machine}}, ScopeOnly: true, TTL: api.Duration(time.Hour),
		})
		var answer json.RawMessage
		require.NoError(t, reader.Do(t.Context(), http.MethodGet, "/v1/events", nil, &answer))
		return string(answer)
	}
	require.Contains(t, eventsOf(canary.id), "canary: exit 3 ")
	others := eventsOf(till.id)
	require.Contains(t, others, api.EventRolloutHalted)
	require.NotRegexp(t, "canary|exit", others)
}
