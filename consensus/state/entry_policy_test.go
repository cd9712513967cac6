package state

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/protocol"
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
