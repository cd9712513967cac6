package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/failures"
	"redflag/node/patching/compliance"
	"redflag/node/replica/replicatest"
)

// The test with real machines, in e2e/dashboard, has one situation for each condition. This one has the others.
func TestRules(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	openssl := api.PackageVersion{Name: "openssl", Arch: "amd64", Version: "2"}
	lacking := compliance.Record{Missing: []compliance.Update{{PackageVersion: openssl, Since: now.AddDate(0, 0, -39)}}}
	with := func(change func(*compliance.Record)) compliance.Record {
		r := lacking
		change(&r)
		return r
	}
	monthly := api.PolicyStatus{PolicyReport: api.PolicyReport{Selector: api.Selector{All: true}, Next: []time.Time{now.AddDate(0, 0, 8)}}}
	dead, foreign := monthly, monthly
	dead.Silent = true
	patient, excluding := monthly, monthly
	patient.Date, patient.Result = "2026-12-01", "rolled_out"
	excluding.Date, excluding.Result = "2026-12-29", "rolled_out"
	foreign.Selector = api.Selector{Regions: []string{"elsewhere"}}
	oldLists := api.Caveat{Cause: api.CaveatOldLists, Reason: "404"}

	for name, c := range map[string]struct {
		record      compliance.Record
		policies    []api.PolicyStatus
		blocks      []api.PatchBlock
		mayNotPatch bool
		code        api.ConditionCode
		cause       string
	}{
		"patch day is ahead":              {record: lacking, policies: []api.PolicyStatus{monthly}, code: api.ConditionScheduled, cause: "next patch day is 2027-01-12"},
		"the policy has died":             {record: lacking, policies: []api.PolicyStatus{dead}, code: api.ConditionNeedsUpdates, cause: "policy does not run"},
		"another policy runs":             {record: lacking, policies: []api.PolicyStatus{monthly, dead}, code: api.ConditionScheduled},
		"the policy is for others":        {record: lacking, policies: []api.PolicyStatus{foreign}, code: api.ConditionNeedsUpdates, cause: "nothing is planned"},
		"the agent may not patch":         {record: lacking, policies: []api.PolicyStatus{monthly}, mayNotPatch: true, code: api.ConditionNeedsUpdates, cause: "may not install"},
		"the update was new on patch day": {record: lacking, policies: []api.PolicyStatus{patient}, code: api.ConditionScheduled},
		"the policy leaves it out":        {record: lacking, policies: []api.PolicyStatus{excluding}, code: api.ConditionNeedsUpdates, cause: "left out openssl on 2026-12-29"},
		"the version is blocked": {
			record: lacking, policies: []api.PolicyStatus{monthly}, blocks: []api.PatchBlock{{Versions: []api.PackageVersion{openssl}}},
			code: api.ConditionNeedsUpdates, cause: "blocks openssl",
		},
		"it is blocked for others": {
			record: lacking, policies: []api.PolicyStatus{monthly}, blocks: []api.PatchBlock{{Versions: []api.PackageVersion{openssl}, Scope: &foreign.Selector}},
			code: api.ConditionScheduled,
		},
		"the package is on hold": {
			record: compliance.Record{Missing: []compliance.Update{{PackageVersion: openssl, Kept: api.KeptHold}}}, policies: []api.PolicyStatus{monthly},
			code: api.ConditionNeedsUpdates, cause: "openssl is kept back",
		},
		"the hold is accepted": {record: compliance.Record{Accepted: lacking.Missing, AcceptedUntil: now}, code: api.ConditionScheduled, cause: "accepted that until 2027-01-04"},
		"patch day does not excuse old code": {
			record: with(func(r *compliance.Record) { r.Restart = "ssh.service" }), policies: []api.PolicyStatus{monthly},
			code: api.ConditionNeedsRestart, cause: "no restart is planned",
		},
		"a deferred reboot needs a person": {
			record: compliance.Record{Restart: "a new kernel; " + failures.RebootDeferred + "a disk asks"}, policies: []api.PolicyStatus{monthly},
			code: api.ConditionNeedsRestart, cause: "because a disk asks; it waits for a person",
		},
		"patch day does not excuse old lists": {record: with(func(r *compliance.Record) { r.Doubt = oldLists }), policies: []api.PolicyStatus{monthly}, code: api.ConditionUnknown, cause: "404"},
		"patch day does not excuse the limit": {record: with(func(r *compliance.Record) { r.Overdue = true }), policies: []api.PolicyStatus{monthly}, code: api.ConditionOverdue},
		"a restart is overdue":                {record: compliance.Record{Restart: "ssh.service", Overdue: true}, code: api.ConditionOverdue, cause: "ssh.service"},
		"services are not examined":           {record: compliance.Record{ServicesUnknown: true}, code: api.ConditionNotManaged, cause: "--system"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := replicatest.New(t)
			r.Enrol("till")
			agent, _ := r.State().Agent("till")
			f := &fleet{st: r.State(), now: now, policies: c.policies, blocks: c.blocks}
			f.mayNotPatch = func() map[string]bool { return map[string]bool{"till": c.mayNotPatch} }
			v := decide(f.factsOf(&agent, &c.record))
			require.Equal(t, c.code, v.Code, v.Cause)
			require.Contains(t, v.Cause, c.cause)
			require.Equal(t, c.code.NeedsPerson(), v.Next != "", "only a condition that needs a person has a next step")
		})
	}
}
