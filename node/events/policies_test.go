package events

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func (f *fleet) policyReports(report api.PolicyReport) {
	report.Selector.All = true
	f.Must(state.TypeReportPolicy, state.ReportPolicy{Name: "monthly", By: "timer", Report: report})
}

// policyNews returns what a reader of the feed gets about policies, some time after the start of the test.
func (f *fleet) policyNews(after time.Duration) []string {
	now := f.now.Add(after)
	f.rec.record(f.t.Context(), now, PolicyKinds, findPolicies(f.State(), now))
	return f.news()
}

func TestFailedPolicyIsToldWithItsCause(t *testing.T) {
	f := newFleet(t, 1)
	fails := func(why string) {
		f.policyReports(api.PolicyReport{Failure: api.PolicyProblem{Message: why, Hint: "repair it"}})
	}
	fails("no canary")
	require.Equal(t, []string{"critical: a0 may miss scheduled updates: policy monthly has failed: no canary"}, f.policyNews(0))
	require.Equal(t, "repair it; if you have removed the policy: redflag events resolve 1", Unresolved(f.State())[0].Advice)
	fails("no answer on port 40001")
	require.Equal(t, []string{"critical: a0 may miss scheduled updates: policy monthly has failed: no answer on port 40001"}, f.policyNews(0))
	fails("no answer on port 40002")
	require.Empty(t, f.policyNews(48*time.Hour))
	fails("no key")
	require.Equal(t, []string{"critical: a0 may miss scheduled updates: policy monthly has failed: no key"}, f.policyNews(48*time.Hour))

	f.policyReports(api.PolicyReport{LeftOut: api.PolicyProblem{Message: "a source is left out"}})
	require.Equal(t, []string{"warning: a0 may miss scheduled updates: policy monthly is incomplete: a source is left out", "resolved: a0 may miss scheduled updates: policy monthly has failed: no key"}, f.policyNews(0))
	_, err := f.Propose(t.Context(), state.TypeHandleEvent, state.HandleEvent{ID: 2, By: "bob", Resolve: true})
	require.Equal(t, api.CodeConflict, api.CodeOf(err))
}

func TestMissingPolicyIsToldUntilItIsForgotten(t *testing.T) {
	const day = 24 * time.Hour
	f := newFleet(t, 1)
	f.policyReports(api.PolicyReport{Next: []time.Time{f.now.Add(20 * day)}})
	require.Empty(t, f.policyNews(6*day))
	require.Regexp(t, `^\[warning: a0 may miss scheduled updates: policy monthly has not run since`, f.policyNews(8*day))
	require.Empty(t, f.policyNews(20*day+5*time.Hour))
	require.Regexp(t, `^\[critical: a0 may miss scheduled updates: policy monthly has not run for its date .* the credential of timer`, f.policyNews(20*day+7*time.Hour))
	require.Empty(t, f.policyNews(1000*day))
	require.Len(t, Unresolved(f.State()), 2)

	f.Must(state.TypeHandleEvent, state.HandleEvent{ID: 2, By: "bob", Resolve: true})
	require.Len(t, f.policyNews(1000*day), 2)
	require.Empty(t, Unresolved(f.State()))
	require.Empty(t, f.State().Policies(f.now))
}

func TestForgottenPauseIsTold(t *testing.T) {
	const day = 24 * time.Hour
	f := newFleet(t, 1)
	f.policyReports(api.PolicyReport{Computer: "laptop", Result: "paused"})
	f.Must(state.TypePausePolicy, state.PausePolicy{Name: "monthly", By: "bob", Reason: "stocktaking"})
	require.Empty(t, f.policyNews(6*day))
	require.Regexp(t, `policy monthly is still paused by bob since .* \(stocktaking\)`, f.policyNews(8*day))
	f.Must(state.TypeRemovePolicy, state.RemovePolicy{Name: "monthly", By: "bob"})
	f.policyNews(8 * day)
	require.Empty(t, Unresolved(f.State()))
}

func TestLostCanaryIsToldAtOnce(t *testing.T) {
	f := newFleet(t, 2)
	canary := map[string]string{"ring": "canary"}
	f.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "a0", Set: canary})
	f.policyReports(api.PolicyReport{Computer: "laptop", FirstWave: &api.Wave{Labels: canary}})
	require.Empty(t, f.policyNews(0))

	f.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "a0", Until: f.now.Add(time.Hour)})
	const lost = "a1 may miss scheduled updates: policy monthly has no canary, because none of its machines has the label ring=canary"
	require.Equal(t, []string{"warning: " + lost}, f.policyNews(0))
	require.Contains(t, Unresolved(f.State())[0].Advice, "redflag agents label MACHINE ring=canary")

	f.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "a1", Set: canary})
	require.Equal(t, []string{"resolved: " + lost}, f.policyNews(0))
}
