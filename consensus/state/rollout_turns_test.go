package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// shop returns n agents that have their commands of a rollout with one turn for each site.
func shop(t *testing.T, n int, plan api.Plan) (r *rig, ids []string) {
	t.Helper()
	r, plan.PerSite = held(t, n), 1
	r.must(planned(version("r1", "1.0.0"), plan))
	for i := range n {
		ids = append(ids, r.downloads(i))
	}
	return r, ids
}

// noTurn returns why a command cannot take the turn of the site berlin.
func (r *rig) noTurn(commandID string) string {
	r.reopened()
	return r.ClearanceOf(commandID, Site{Name: "berlin"}).NoTurn.Reason
}

func begins(commandID string) AnnounceChange {
	_, agent, _ := api.SplitCommandID(commandID)
	return AnnounceChange{AgentID: agent, CommandID: commandID, Phase: api.PhaseInstalling, Asks: true, Site: "berlin"}
}

func waitsAgain(commandID string) AnnounceChange {
	e := begins(commandID)
	e.Phase = api.PhaseWaiting
	return e
}

func (r *rig) reports(commandID string, s api.State, class api.ErrorClass) {
	r.Helper()
	_, agent, _ := api.SplitCommandID(commandID)
	said := says("end", commandID, s)
	if class != "" {
		said.Failure = &api.Failure{Class: class}
	}
	r.must(report(agent, said))
}

func TestOneMachineOfASiteAtATime(t *testing.T) {
	r, ids := shop(t, 4, api.Plan{})
	r.must(begins(ids[0]), begins(ids[0]))
	require.Equal(t, agentName(0)+" of site berlin has the turn", r.noTurn(ids[1]))
	r.refuses(api.CodeConflict, begins(ids[1]))
	elsewhere := begins(ids[3])
	elsewhere.Site = "paris"
	r.must(elsewhere)

	r.must(waitsAgain(ids[0]), begins(ids[1])) // its window has closed before it began
	r.must(AnnounceChange{AgentID: agentName(1), CommandID: ids[1], Phase: api.PhaseWaiting})
	r.refuses(api.CodeConflict, begins(ids[0])) // the restart is still to come

	r.must(planned(version("r2", "2.0.0"), api.Plan{PerSite: 1}))
	old := lease(agentName(2), "r2:"+agentName(2)) // of an agent that does not announce, in another rollout
	old.Site = "berlin"
	r.refuses(api.CodeConflict, old)
	r.reports(ids[1], api.StateSucceeded, "")
	r.must(old)
	r.refuses(api.CodeConflict, begins(ids[0]))
}

func TestTurnsByLabel(t *testing.T) {
	r := held(t, 3)
	pair := map[string]string{"pair": "db"}
	r.must(LabelAgent{AgentID: agentName(0), Set: pair}, LabelAgent{AgentID: agentName(1), Set: pair})
	r.must(planned(version("r1", "1.0.0"), api.Plan{PerLabel: map[string]int{"pair": 1}}))
	r.must(begins(r.downloads(0)), begins(r.downloads(2)))
	require.Equal(t, agentName(0)+" of pair db has the turn", r.noTurn(r.downloads(1)))
}

func TestTroubleStopsTheSite(t *testing.T) {
	for trouble, cause := range map[string]func(*rig, string){
		"has failed":  func(r *rig, id string) { r.reports(id, api.StateRolledBack, api.ErrorHealth) },
		"has failed;": func(r *rig, id string) { r.reports(id, api.StateFailed, api.ErrorInstall) }, // and is retried
		"is lost":     func(r *rig, _ string) { r.after(0, 3, 0); r.after(lostAfter, 3, 0) },
	} {
		r, ids := shop(t, 3, api.Plan{Retries: api.DefaultRetries()})
		r.must(begins(ids[0]))
		cause(r, ids[0])
		require.Contains(t, r.noTurn(ids[1]), agentName(0)+" of site berlin "+trouble)
		require.Equal(t, waits.Broken, r.ClearanceOf(ids[1], Site{Name: "berlin"}).NoTurn.Code)
		r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
		require.Empty(t, r.noTurn(ids[1]), "the operator goes on without it")
	}
}

func TestResumeLeavesTheTurnOfAMachineThatReboots(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{})
	r.must(begins(ids[0]))
	r.after(0, 2, 0)
	r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
	require.Equal(t, agentName(0)+" of site berlin has the turn, and is silent", r.noTurn(ids[1]))
}

// A site without a label is named after its address.
func TestDownMachineStopsItsSiteAtANewAddress(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{})
	r.must(begins(ids[0]))
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	moved := Site{Name: "198.51.100.7", Machines: []string{agentName(0), agentName(1)}}
	require.Contains(t, r.ClearanceOf(ids[1], moved).NoTurn.Reason, agentName(0)+" of site 198.51.100.7 has failed")
	require.Empty(t, r.ClearanceOf(ids[1], Site{Name: moved.Name, Machines: moved.Machines[1:]}).NoTurn)
	require.Equal(t, "its site is not known yet", r.ClearanceOf(ids[1], Site{}).NoTurn.Reason)
}

func TestNoClaimFreesAMachineFromTheSiteOfItsLabel(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{})
	r.must(LabelAgent{AgentID: agentName(1), Set: map[string]string{"site": "berlin"}}, begins(ids[0]))
	elsewhere := begins(ids[1])
	elsewhere.Site = "paris"
	r.refuses(api.CodeConflict, elsewhere)
}

func TestRepairedMachineFreesItsSite(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{})
	r.must(begins(ids[0]))
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	of, _ := r.Rollout("r1")
	r.must(NewCommandRetry(api.RetryRequest{ID: "again"}, of, ids[0]))
	retry := r.downloads(0)
	r.must(begins(retry))
	require.NotEmpty(t, r.noTurn(ids[1]))
	r.reports(retry, api.StateSucceeded, "")
	require.Empty(t, r.noTurn(ids[1]))
}

func TestWaitingStopsTheTimeout(t *testing.T) {
	r, ids := shop(t, 3, api.Plan{})
	r.must(waitsAgain(ids[0]), waitsAgain(ids[1]))
	got := r.after(3*24*time.Hour, 3)
	require.Equal(t, []int{2, 2, 1}, []int{got.Ready, got.Counts[api.StateRunning], got.Counts[api.StateTimedOut]})
	r.reports(ids[0], api.StateFailed, api.ErrorDeadline) // its agent has counted the time of its work
	got = r.after(time.Duration(api.DefaultExpiry), 3)
	require.Equal(t, []any{api.RolloutDone, 0, 3}, []any{got.State, got.Ready, got.Counts[api.StateTimedOut]})
}

func TestPauseStopsCommandsThatHaveNotBegun(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{})
	r.must(waitsAgain(ids[0]), ChangeRollout{ID: "r1", Action: api.RolloutPause})
	asks := &api.Change{Phase: api.PhaseInstalling, Asks: true}
	replicate, reason := r.ClearanceOf(ids[0], Site{}).AnswerAnnouncement(asks)
	require.Equal(t, []any{(*api.Change)(nil), "the rollout is paused"}, []any{replicate, reason.Reason})
	replicate, reason = r.ClearanceOf(ids[1], Site{}).AnswerAnnouncement(asks)
	require.Equal(t, []any{&api.Change{Phase: api.PhaseWaiting, Asks: true}, "the rollout is paused"}, []any{replicate, reason.Reason})
}

// A canary that may install without a node must keep its place while it is at sea.
func TestReadyCanaryKeepsItsPlace(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}, FetchAhead: true}))
	canary := r.due(4)[0]
	r.must(waitsAgain(r.downloads(canary)))
	r.after(0, 4, canary)
	got := r.after(5*24*time.Hour, 4, canary)
	require.Equal(t, []any{api.RolloutRunning, 1, 1, 0}, []any{got.State, got.Released, got.Ready, got.Failures()})
}

// A machine is switched off before it can report that it waits.
func TestEarlyLeaseNeitherBeginsNorTimesOut(t *testing.T) {
	r := held(t, 2)
	r.must(planned(version("r1", "1.0.0"), api.Plan{DownloadEarly: true, Timeout: api.Duration(time.Hour)}))
	send := func(i int, early bool) time.Duration {
		l := lease(agentName(i), api.TryID("r1", agentName(i), 1))
		l.Announces = true
		if early {
			l.Early = l.CommandIDs
		}
		r.must(l)
		c, _ := r.Command(l.CommandIDs[0])
		return c.Deadline.Sub(c.LeasedAt)
	}
	send(0, true)
	got := r.after(3*24*time.Hour, 2, 0)
	require.Equal(t, []int{1, 0, 0}, []int{got.Offline, got.Lost, got.Failures()})
	require.Greater(t, send(1, true), time.Hour)
	require.Equal(t, time.Hour, send(1, false), "the first answer was lost, and the window is open now")
}

// rollsBack creates a rollback of r2 on the first n agents, with one turn for each site.
func (r *rig) rollsBack(id string, n int, plan api.Plan) {
	r.Helper()
	var names []string
	for i := range n {
		names = append(names, agentName(i))
	}
	members, err := r.AgentSet(names)
	require.NoError(r, err)
	plan.PerSite, plan.Retries = 1, api.DefaultRetries()
	r.must(CreateRollout{ID: id, Kind: api.KindRollback, Artifact: "app", Selector: everybody, RollbackOf: "r2", Members: members, Plan: &plan})
}

// stopsBerlin lets a hook fail on agent 0 while agent 1 waits for its turn.
func (r *rig) stopsBerlin() {
	r.Helper()
	first, second := r.downloads(0), r.downloads(1)
	r.must(begins(first), waitsAgain(second))
	r.reports(first, api.StateFailed, api.ErrorHook)
	require.Contains(r, r.noTurn(second), agentName(0)+" of site berlin has failed")
}

func TestFailedHookDoesNotBringTheBadVersionBack(t *testing.T) {
	r := versions(t, 2)
	r.rollsBack("b1", 2, api.Plan{})
	r.stopsBerlin()
	r.must(CancelRollout{"b1"})
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
}

func TestReadyCanaryHasMoreThanItsRestartLeft(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}, FetchAhead: true}))
	waiting := waitsAgain(r.downloads(r.due(4)[0]))
	restarts := func() bool { return !r.remainingWorkLocked(r.Machine.index.byID["r1"]).Rebooting.IsEmpty() }
	r.must(waiting)
	require.False(t, restarts(), "a pause still stops it")
	waiting.Asks = false // it has installed without a node
	r.must(waiting)
	require.True(t, restarts())
}

func TestSentCommandWaitsForNoWaveAfterTheExpiry(t *testing.T) {
	r, _ := shop(t, 1, api.Plan{})
	x := r.Machine.index
	batch := *x.byID["r1"]
	machine := candidate{ordinal: x.ordinals[agentName(0)], rollout: &batch, displaced: true}
	require.Contains(t, x.verdict(machine).Reason, "took its place")
	batch.row.ExpiredAt = r.now
	require.Empty(t, x.verdict(machine))
}
