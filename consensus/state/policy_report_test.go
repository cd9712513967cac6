package state

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

func policyReport(name string) ReportPolicy {
	return ReportPolicy{Name: name, By: api.Founder, Report: api.PolicyReport{File: "/etc/a.yaml", Selector: api.Selector{All: true}}}
}

func TestPolicyReportHasLimits(t *testing.T) {
	r := newRig(t)
	for _, spoil := range []func(*ReportPolicy){
		func(e *ReportPolicy) { e.Name = "a/date" },
		func(e *ReportPolicy) { e.Report.Selector = api.Selector{} },
		func(e *ReportPolicy) { e.Report.Failure.Hint = strings.Repeat("x", protocol.MaxPolicyText+1) },
		func(e *ReportPolicy) { e.Report.Warnings = make([]api.PolicyProblem, protocol.MaxPolicyList+1) },
	} {
		e := policyReport("monthly")
		spoil(&e)
		r.refuses(api.CodeInvalid, e)
	}
	require.LessOrEqual(t, protocol.MaxPolicyText, maxEventValue, "a message becomes part of an event")
}

func TestRepairedPolicyReplacesTheNameOfItsFile(t *testing.T) {
	r := newRig(t)
	unread := policyReport("a")
	unread.Report.Selector = api.Selector{}
	unread.Report.Failure.Message = "not YAML"
	r.must(unread, policyReport("monthly"), policyReport("renamed"))
	require.Zero(t, r.PolicyReport("a"))
	require.Len(t, r.Policies(epoch), 2, "only a person forgets a policy that has run")
}

func TestNodeCannotChangeAPolicyReport(t *testing.T) {
	g := govern(t)
	failed := policyReport("monthly")
	failed.Report.Failure.Message = "no canary"
	request := g.request(g.founder, "PUT", "/v1/policies/monthly/report", failed.Report)
	require.Error(t, g.apply(failed).Err())
	require.Error(t, g.proposes(request, policyReport("monthly")))
	require.NoError(t, g.proposes(request, failed))
}

// reportFrom returns a report of the policy monthly by a timer of this version.
func reportFrom(by, computer string) ReportPolicy {
	e := policyReport("monthly")
	e.By = by
	e.Report.Computer = computer
	e.Report.Date = "2027-01-12"
	return e
}

// reports applies a report with the signature of its timer.
func (g *governed) reports(key api.OperatorKey, e ReportPolicy) {
	g.Helper()
	require.NoError(g, g.proposes(g.request(key, "PUT", "/v1/policies/"+e.Name+"/report", e.Report), e))
}

func (g *governed) monthly() api.PolicyStatus {
	g.Helper()
	p, ok := g.Policy("monthly", g.now)
	require.True(g, ok)
	return p
}

func (g *governed) pauses(reason string) error {
	request := g.request(g.founder, "POST", "/v1/policies/monthly/pause", api.PausePolicyRequest{Reason: reason})
	return g.proposes(request, PausePolicy{Name: "monthly", By: api.Founder, Reason: reason})
}

func TestPauseOutlastsReportsAndNeedsATimerThatObeys(t *testing.T) {
	g := govern(t)
	require.Equal(t, api.CodeNotFound, api.CodeOf(g.pauses("")))
	g.reports(g.founder, reportFrom(api.Founder, ""))
	require.Equal(t, api.CodeConflict, api.CodeOf(g.pauses("")), "a timer of 1.1.0")

	g.reports(g.founder, reportFrom(api.Founder, "laptop"))
	require.Equal(t, api.CodeInvalid, api.CodeOf(g.pauses("two\nlines")))
	require.NoError(t, g.pauses("stocktaking"))
	since := g.monthly().Pause.Since
	g.now = g.now.Add(day)
	g.reports(g.founder, reportFrom(api.Founder, "office"))
	require.NoError(t, g.pauses(""))
	require.Equal(t, &api.PolicyPause{By: api.Founder, Reason: "stocktaking", Since: since}, g.monthly().Pause)

	g.reports(g.founder, reportFrom(api.Founder, ""))
	require.Equal(t, []api.PolicyProblem{oldTimer}, g.monthly().Warnings)
}

func TestResolvedEventEndsNoPause(t *testing.T) {
	g := govern(t)
	g.reports(g.founder, reportFrom(api.Founder, "laptop"))
	require.NoError(t, g.pauses("stocktaking"))
	g.must(opening(api.EventPolicyMissed, "monthly/date", api.SeverityCritical))
	resolve := func() error {
		return g.proposes(g.request(g.founder, "POST", "/v1/events/1/resolve", nil), HandleEvent{ID: 1, By: api.Founder, Resolve: true})
	}
	require.ErrorContains(t, resolve(), "would end the pause")
	require.NotNil(t, g.monthly().Pause)

	resume := PausePolicy{Name: "monthly", By: api.Founder, Resume: true}
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/policies/monthly/resume", nil), resume))
	require.NoError(t, resolve())
	require.Empty(t, g.Policies(g.now))
}

func TestOnlyOnePolicyComesWithItsFile(t *testing.T) {
	g := govern(t)
	e := reportFrom(api.Founder, "laptop")
	e.Report.Signed = &api.SignedPolicy{Content: []byte("{}")}
	g.reports(g.founder, e)
	require.Equal(t, e.Report.Signed, g.monthly().Signed)
	require.Nil(t, g.Policies(g.now)[0].Signed)

	e.Report.Signed = &api.SignedPolicy{Content: make([]byte, protocol.MaxSignedPolicy)}
	require.Equal(t, api.CodeInvalid, api.CodeOf(g.proposes(g.request(g.founder, "PUT", "/v1/policies/monthly/report", e.Report), e)))
}

func TestStolenNodeCannotSteerAPolicy(t *testing.T) {
	g := govern(t)
	timer := g.operator("timer", api.OperatorRuns, nil)
	report := reportFrom("timer", "laptop")
	report.Report.Signed = &api.SignedPolicy{Content: []byte("except: scale")}
	g.reports(timer, report)
	require.NoError(t, g.pauses("stocktaking"))
	before := g.monthly()

	resume := PausePolicy{Name: "monthly", By: api.Founder, Resume: true}
	remove := RemovePolicy{Name: "monthly", By: api.Founder}
	for _, e := range []body{PausePolicy{Name: "monthly", By: api.Founder}, resume, remove} {
		require.Equal(t, api.CodeDenied, api.CodeOf(g.CheckForwarded("n2", mustEncode(t, e), g.now)), "%T from another node", e)
		require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(e).Err()), "%T in the log", e)
	}
	wider := report
	wider.Report.Signed = &api.SignedPolicy{Content: []byte("security: true")}
	viewer := g.operator("eve", api.OperatorViewer, nil)
	for name, err := range map[string]error{
		"a pause becomes a resume":    g.proposes(g.request(g.founder, "POST", "/v1/policies/monthly/pause", api.PausePolicyRequest{}), resume),
		"another policy is resumed":   g.proposes(g.request(g.founder, "POST", "/v1/policies/weekly/resume", nil), resume),
		"another policy is removed":   g.proposes(g.request(g.founder, "DELETE", "/v1/policies/weekly", nil), remove),
		"a removal loses its file":    g.proposes(g.request(g.founder, "DELETE", "/v1/policies/monthly?path=/etc/a.yaml", nil), remove),
		"a report gets another text":  g.proposes(g.request(timer, "PUT", "/v1/policies/monthly/report", report.Report), wider),
		"a viewer resumes the policy": g.proposes(g.request(viewer, "POST", "/v1/policies/monthly/resume", nil), PausePolicy{Name: "monthly", By: "eve", Resume: true}),
	} {
		require.Equal(t, api.CodeDenied, api.CodeOf(err), name)
	}
	remove.File = "/etc/a.yaml"
	tricked := g.proposes(g.request(g.founder, "DELETE", "/v1/policies/monthly?path=/etc/a.yaml", nil), remove)
	require.Equal(t, api.CodeConflict, api.CodeOf(tricked), "a timer removes no policy of another")
	require.Equal(t, before, g.monthly())

	remove.By = "timer"
	require.NoError(t, g.proposes(g.request(timer, "DELETE", "/v1/policies/monthly?path=/etc/a.yaml", nil), remove))
	require.Empty(t, g.Policies(g.now))
}

func TestOnlyTimersThatTakeTurnsAreRivals(t *testing.T) {
	for hourly, want := range map[string]bool{
		"aaabbb":                         false, // the timer has moved
		"aabaa":                          false, // a run by hand, or the last one of the old timer
		"abcd":                           false,
		"abab":                           true,
		"abcabc":                         true,
		"ababbbb":                        true,
		"abab" + strings.Repeat("b", 26): false,
	} {
		var timers []seenTimer
		now := epoch
		for _, computer := range hourly {
			now = now.Add(time.Hour)
			timers = withTimerReport(timers, api.PolicyTimer{By: "timer", Computer: string(computer)}, now)
		}
		require.Equal(t, want, len(competingTimers(timers, now)) > 0, hourly)
	}
}

func TestRevokedTimerIsNoRival(t *testing.T) {
	g := govern(t)
	old := g.operator("timer", api.OperatorRuns, nil)
	for range 2 {
		g.reports(old, reportFrom("timer", "laptop"))
		g.reports(g.founder, reportFrom(api.Founder, "office"))
	}
	require.Equal(t, &api.PolicyTimer{By: "timer", Computer: "laptop"}, g.monthly().OtherTimer)
	require.NoError(t, g.proposes(g.request(g.founder, "DELETE", "/v1/operators/timer", nil), RevokeOperator{"timer"}))
	require.Nil(t, g.monthly().OtherTimer)
}
