package fleet

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestStatusNamesEachProblemOnce(t *testing.T) {
	type answers = map[string]any
	checked := func(name string, status api.Status, detail string) []api.Health {
		checks := []api.Check{{Name: name, Status: status, Detail: detail}}
		return []api.Health{{Node: "n1", Checks: checks}, {Node: "n2", Checks: checks}}
	}
	having := func(code api.ConditionCode, withoutEvent int) api.AgentSummary {
		group := api.ConditionGroup{Code: code, Agents: 2, WithoutEvent: withoutEvent}
		for _, id := range []string{"till-1", "till-2"} {
			group.Examples = append(group.Examples, api.AgentCondition{Agent: id, Condition: api.Condition{Code: code, Cause: "a cause"}})
		}
		return api.AgentSummary{Agents: 2, Online: 2, Conditions: []api.ConditionGroup{group}}
	}
	stopped := api.Upcoming{Later: 1, Stopped: []api.UpcomingChange{{Rollout: "r-1", Wait: &api.Wait{Reason: "paused"}}}}
	noBackup := []api.Health{{Checks: []api.Check{{Name: "backup", Status: api.StatusOK, Reason: api.ReasonNoBackup}}}}
	noNotifier := []api.Health{{Checks: []api.Check{{Name: "notifiers", Status: api.StatusOK, Reason: api.ReasonNoNotifier}}}}
	for want, changed := range map[string]answers{
		"":                           nil,
		"no machine":                 {"/v1/agent-counts": api.AgentSummary{}},
		"is online":                  {"/v1/agent-counts": api.AgentSummary{Agents: 2, Conditions: having(api.ConditionUpToDate, 2).Conditions}},
		"incomplete":                 {"/v1/upcoming": "not an object"},
		"till-1: unknown: a cause":   {"/v1/agent-counts": having(api.ConditionUnknown, 1)},
		"till-1, till-2: overdue":    {"/v1/agent-counts": having(api.ConditionOverdue, 2)},
		"till-1: of a later version": {"/v1/agent-counts": having("of_a_later_version", 1)},
		"r-1 waits: paused":          {"/v1/upcoming": stopped},
		"has no backup":              {"/v1/cluster/health": noBackup},
		"no notifier runs":           {"/v1/cluster/health": noNotifier},
		"the cluster has no backup":  {"/v1/upcoming": api.Upcoming{}, "/v1/cluster/health": slices.Concat(noNotifier, noBackup)}, // no policy needs a notifier
		"no leader":                  {"/v1/cluster/health": checked("raft", api.StatusCritical, "no leader")},
		"halted [events 2, 1]": {"/v1/events": api.EventList{Items: []api.FleetEvent{
			{ID: 1, Incident: "a", Secondary: true, Summary: "blocked"}, {ID: 2, Incident: "a", Summary: "halted"},
		}}},
		"n2 is lost": {
			"/v1/events":         api.EventList{Items: []api.FleetEvent{{Kind: api.EventNodeLost, Summary: "n2 is lost"}}},
			"/v1/cluster/health": checked("reachable", api.StatusCritical, "does not answer"),
		},
		"the canary failed": {
			"/v1/events":         api.EventList{Items: []api.FleetEvent{{Rollout: "r-1", Summary: "the canary failed"}}},
			"/v1/cluster/health": checked("queue", api.StatusWarn, "rollout r-1 has halted"),
			"/v1/upcoming":       stopped,
			"/v1/agent-counts":   having(api.ConditionBroken, 0),
		},
	} {
		all := answers{
			"/v1/agent-counts":   having(api.ConditionScheduled, 2),
			"/v1/events":         api.EventList{},
			"/v1/upcoming":       api.Upcoming{Policies: []api.PolicyStatus{{Name: "monthly"}}},
			"/v1/cluster/health": checked("backup", api.StatusOK, "made today"),
		}
		maps.Copy(all, changed)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(all[r.URL.Path]) }))
		t.Cleanup(node.Close)
		s, err := readStatus(t.Context(), &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}, nil)
		require.NoError(t, err)
		if want == "" {
			require.Empty(t, s.Problems, "updates that wait for patch day need nobody")
			require.Equal(t, "Nothing needs attention, but not every machine is up to date (scheduled: 2).", s.verdict())
			continue
		}
		require.Len(t, s.Problems, 1, want)
		require.Contains(t, s.Problems[0].Summary, want)
	}
}

func TestNextPatchDayIsTheEarliestToCome(t *testing.T) {
	now := time.Now()
	policy := func(name string, days int) api.PolicyStatus {
		return api.PolicyStatus{Name: name, PolicyReport: api.PolicyReport{Next: []time.Time{now.AddDate(0, 0, days)}}}
	}
	u := api.Upcoming{From: now, Policies: []api.PolicyStatus{policy("monthly", 20), policy("weekly", 3), policy("dead", -9)}}
	require.Contains(t, patchDayText(&u), "policy weekly")
}

func TestAnyNodeCanSayThatTheBackupIsLocal(t *testing.T) {
	var s fleetStatus
	for _, detail := range []string{"made today", "made today; only local", "made today"} {
		s.nodes = append(s.nodes, api.Health{Checks: []api.Check{{Name: "backup", Status: api.StatusOK, Detail: detail}}})
	}
	require.Contains(t, s.worstCheck("backup").Detail, "only local")
}
