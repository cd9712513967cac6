package events

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/copies"
	"redflag/internal/wire/failures"
	"redflag/internal/wire/waits"
)

// requireOneStep requires advice of at most two short sentences, of which the second is no further step.
func requireOneStep(t *testing.T, advice string) {
	t.Helper()
	sentences := strings.Split(strings.ReplaceAll(advice, ". ", "; "), "; ")
	require.NotEmpty(t, advice)
	require.LessOrEqual(t, len(sentences), 2, advice)
	require.LessOrEqual(t, len(strings.Fields(advice)), 36, advice)
	require.NotRegexp(t, `\bthen\b`, advice)
}

// withoutMachines has the kinds that are about no particular machine, or about nothing that is wrong.
var withoutMachines = []api.EventKind{
	api.EventRolloutFinished, api.EventAllowanceLow, api.EventNodeLost, api.EventNodeUnhealthy, api.EventFileMissing,
	api.EventExpiryNear, api.EventExpiryDue, api.EventNotifierSilent, api.EventClusterRestored, api.EventPolicyDuplicated,
}

// variants returns findings of a kind about the machine a0, with all causes that have their own words.
func variants(kind api.EventKind) (all []state.Finding) {
	add := func(subject, part string, count int) {
		f := naming(finding(kind, subject, api.SeverityWarning), roaring.BitmapOf(0))
		f.Part = part
		f.Count = count
		all = append(all, f)
	}
	switch kind {
	case api.EventRolloutWaiting:
		add("r1", "", 0)
		for cause := range stuckWords {
			add("r1", string(cause), 0)
		}
	case api.EventExpiryNear, api.EventExpiryDue:
		for _, subject := range []string{"ca/1", "node/n0", "operator/timer", "metadata/root", "metadata/timestamp", "metadata/app"} {
			add(subject, "", 0)
		}
	case api.EventNotifierSilent:
		for _, cause := range []string{"", notifierFails, notifierLockedOut} {
			add("notify", cause, 0)
		}
	case api.EventSiteCopies:
		for _, cause := range []copies.Cause{copies.Unreachable, copies.NotTogether, copies.Unknown} {
			add("shop", string(cause), 1)
		}
	case api.EventSecurityUnknown:
		for _, cause := range []api.CaveatCause{api.CaveatNoScan, api.CaveatOldLists, api.CaveatUnjudged} {
			add("eu/"+string(cause), "", 1)
		}
	case api.EventPolicyFailed, api.EventPolicyMissed, api.EventPolicyIncomplete, api.EventPolicyPaused, api.EventPolicyDuplicated:
		add("monthly", "", 0)
		add("monthly", "timer", 0)
	case api.EventPolicyWithoutCanary:
		add("monthly", "ring=canary", 0)
	default:
		add("r1", "", 1)
		add("deleted", "web.service container:db", 1)
	}
	return all
}

func TestEveryAlertBeginsWithItsMachineAndHasOneStep(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	f.reports("r1", "a0", failure)
	f.policyReports(api.PolicyReport{})
	for _, kind := range api.EventKinds {
		for _, found := range variants(kind) {
			for _, words := range []map[api.EventKind]wording{nil, scopedWords} {
				e := describeWith(f.State(), &state.Event{Finding: found}, listedAgents, words, seesAll)
				if !slices.Contains(withoutMachines, kind) {
					require.Regexp(t, "^a0[: ]", e.Summary, kind)
				}
				if kind != api.EventRolloutFinished && kind != api.EventUpdatesBlocked { // see TestAdviceForABlockMovesOn
					requireOneStep(t, e.Advice)
				}
			}
		}
	}
	requireOneStep(t, waits.UnprovedAdvice("r1"))
}

func TestAdviceForABlockMovesOn(t *testing.T) {
	for want, b := range map[string]api.PatchBlock{
		"go on with them":         {Cause: api.BlockPaused},
		"rollout rollback r1":     {Cause: api.BlockHalted, Policy: "monthly"},
		"exclude the bad version": {Cause: api.BlockRolledBack, Policy: "monthly"},
		"the other updates again": {Cause: api.BlockAborted},
		"which policy monthly":    {Cause: api.BlockRolledBack, Policy: "monthly", AwaitsFix: true},
		"which is not blocked;":   {Cause: api.BlockRolledBack, AwaitsFix: true},
	} {
		b.Rollout = "r1"
		advice := waits.BlockAdvice(&b, true)
		requireOneStep(t, advice)
		require.Regexp(t, "^[^;]*"+want+".*redflag rollout resume r1$", advice)
		b.Advice = advice
		require.NotContains(t, stepOfBlock(&b), ";")
	}
}

// installs publishes a version of the artifact app, and starts the rollout r<version>.
func (f *fleet) installs(version int64, plan *api.Plan) {
	f.t.Helper()
	name := strconv.FormatInt(version, 10)
	meta := state.Metadata{Version: version, Bytes: []byte("{}")}
	f.Must(state.TypePublishArtifact, state.PublishArtifact{Targets: meta, Snapshot: meta, Timestamp: meta, Artifact: api.Artifact{
		Name: "app", Version: name, Length: 1, SHA256: strings.Repeat(name, 64), InfoHash: strings.Repeat(name, 40), PieceLength: 1 << 18, OriginNode: f.ID,
	}})
	f.start(state.CreateRollout{ID: "r" + name, Kind: api.KindInstall, Artifact: "app", Version: name, Plan: plan})
}

func TestAlertSaysWhetherTheMachineIsStillBroken(t *testing.T) {
	const died = failures.ServicesFailed + ": printer.service"
	for _, c := range []struct {
		state   api.State
		class   api.ErrorClass
		outcome string
		fate    fate
		advice  string
	}{
		{api.StateFailed, api.ErrorHealth, "", fateBroken, "rollout rollback r1$"},
		{api.StateRolledBack, api.ErrorHealth, "", fateUndone, "commands show r1:a0; this alert ends"},
		{api.StateRolledBack, api.ErrorHealth, failures.RepairHelped, fateRecovered, "this alert ends"},
		{api.StateRolledBack, api.ErrorHealth, failures.RepairFailed, fateStillDown, "commands show r1:a0"},
	} {
		t.Run(string(c.fate), func(t *testing.T) {
			f := newFleet(t, 1)
			f.installs(1, nil)
			f.reports("r1", "a0", api.Report{State: c.state, Failure: &api.Failure{Class: c.class, Message: died + "; output: secret; " + c.outcome}})
			f.tells(0, "critical: a0: "+died+" ("+string(c.fate)+"); rollout r1 (install app 1) failed on 1 of 1 machine")
			advice := Unresolved(f.State())[0].Advice
			requireOneStep(t, advice)
			require.Regexp(t, c.advice, advice)
			require.NotContains(t, advice, "retry")
		})
	}
}

func TestHaltFollowsWhatBecomesOfItsMachines(t *testing.T) {
	f := newFleet(t, 2)
	f.installs(1, &api.Plan{MaxFailurePercent: 60})
	f.reports("r1", "a0", failure)
	f.reports("r1", "a1", api.Report{State: api.StateRolledBack, Failure: failure.Failure})
	f.round(0)
	halt := func() string {
		e, _ := f.State().LastEvent(state.EventKey{Kind: api.EventRolloutHalted, Subject: "r1"})
		return describe(f.State(), &e, listedAgents).Summary
	}
	require.Contains(t, halt(), "a0, a1: on a0, exit 3 (still broken")
	f.start(state.CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: "app"}, "a0")
	require.Contains(t, halt(), "on a0, exit 3 (a rollback is under way)")
	f.reports("back", "a0", success)
	require.Contains(t, halt(), "on a0, exit 3 (repaired since)")
}

func TestAdviceToRetryEndsWithTheRetry(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	f.reports("r1", "a0", failure)
	f.round(0)
	f.start(state.CreateRollout{ID: "r2", RetryOf: "r1"})
	require.Equal(t, "wait for its result: redflag rollout show r2 --watch", Unresolved(f.State())[0].Advice)
}

func TestAlertNamesNoRolloutThatItsReaderDoesNotSee(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "first"})
	f.reports("first", "a0", failure)
	f.round(0)
	f.start(state.CreateRollout{ID: "second", RetryOf: "first"})
	only := func(id string) sight { return func(other string) bool { return other == id } }

	failed := describeWith(f.State(), f.State().UnresolvedEvents()[0], listedAgents, scopedWords, only("first"))
	require.Contains(t, failed.Summary, fateRetrying)
	require.Equal(t, "wait for its result: redflag agents show a0", failed.Advice)

	harm := &state.Event{Finding: finding(api.EventRolloutHarmed, "second", api.SeverityCritical)}
	require.Equal(t, "rollout/first", newIncidents(f.State(), nil, seesAll).nameOf(harm))
	require.Equal(t, "rollout/second", newIncidents(f.State(), nil, only("second")).nameOf(harm))
}

func TestWhichEventsAreOneIncident(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.start(state.CreateRollout{ID: "again", RetryOf: "r1"})
	var all []*state.Event
	add := func(kind api.EventKind, subject, part string, severity api.Severity, machines ...uint32) uint64 {
		e := &state.Event{ID: uint64(len(all) + 1), Finding: about(finding(kind, subject, severity), roaring.BitmapOf(machines...))}
		e.Part = part
		all = append(all, e)
		return e.ID
	}
	const warning, critical = api.SeverityWarning, api.SeverityCritical
	want := map[uint64][]uint64{
		add(api.EventRolloutHalted, "r1", "", critical, 0): {
			add(api.EventUpdatesBlocked, "r1/security", "", critical, 0), add(api.EventRolloutHarmed, "r1", "", critical, 0),
			add(api.EventRolloutFailed, "again", "", warning, 0), add(api.EventAgentsSilent, "us", "", warning, 0),
			add(api.EventPolicyFailed, "monthly", "rollout r1 is halted; the policy goes on", critical),
		},
		add(api.EventRegionSilent, f.Region, "", critical, 0, 1): {
			add(api.EventAgentsSilent, f.Region, "", warning, 0, 1), add(api.EventNodeLost, f.ID, "", critical),
		},
		add(api.EventAgentsDegraded, "eu", "", warning, 1):          {add(api.EventRolloutWaiting, "r2", "", warning, 1)},
		add(api.EventExpiryDue, "ca/1", "", critical):               {add(api.EventExpiryNear, "ca/1", "", warning)},
		add(api.EventRolloutWaiting, "r3", "", warning, 0, 1):       nil,
		add(api.EventPolicyFailed, "weekly", "no canary", critical): nil,
	}
	slices.Reverse(all)
	in := newIncidents(f.State(), all, seesAll)
	got := map[uint64][]uint64{}
	for _, e := range slices.Backward(all) {
		var shown api.FleetEvent
		in.mark(&shown, e)
		if lead := in.leads[shown.Incident].ID; shown.Secondary {
			got[lead] = append(got[lead], e.ID)
		} else if got[lead] == nil {
			got[lead] = nil
		}
	}
	require.Equal(t, want, got)
}

func TestFailureOfAPolicyEndsWithTheStopOfItsRollout(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	f.Must(state.TypeChangeRollout, state.ChangeRollout{ID: "r1", Action: api.RolloutPause})
	f.policyReports(api.PolicyReport{Failure: api.PolicyProblem{Message: "nothing starts while rollout r1 is paused"}})
	require.Len(t, findPolicies(f.State(), time.Now()), 1)
	f.Must(state.TypeCancelRollout, state.CancelRollout{ID: "r1"})
	require.Empty(t, findPolicies(f.State(), time.Now()))
}
