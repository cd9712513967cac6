package state

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const lostAfter = 30 * time.Minute // the default of the setting

// canaries returns n agents with the rollout r1, whose first wave has size agents, and those agents.
func canaries(t *testing.T, n, size int, soak time.Duration) (*rig, []int) {
	t.Helper()
	r := held(t, n)
	r.must(planned(version("r1", "1.0.0"), api.Plan{
		Waves: []api.Wave{{Agents: size}}, MaxFailurePercent: 5, Soak: api.Duration(soak), Retries: api.DefaultRetries(),
	}))
	return r, r.due(n)
}

// downloads leases the due command to agent i, which announces its changes.
func (r *rig) downloads(i int) string {
	r.Helper()
	l := lease(agentName(i), r.Pending(agentName(i), nil, 0)[0].ID)
	l.Announces = true
	r.must(l, report(agentName(i), says("started", l.CommandIDs[0], api.StateRunning)))
	return l.CommandIDs[0]
}

// asks reports whether agent i may begin its change.
func (r *rig) asks(i int, commandID string) bool {
	r.Helper()
	err := r.apply(AnnounceChange{AgentID: agentName(i), CommandID: commandID, Phase: api.PhaseInstalling, Asks: true}).Err()
	c, _ := r.Command(commandID)
	return err == nil && !c.State.Terminal()
}

// after lets time pass, and tells the rollouts that all agents but these are online.
func (r *rig) after(d time.Duration, n int, offline ...int) api.Rollout {
	r.Helper()
	r.now = r.now.Add(d)
	var online []string
	for i := range n {
		if !slices.Contains(offline, i) {
			online = append(online, agentName(i))
		}
	}
	set, err := r.AgentSet(online)
	require.NoError(r, err)
	silences, err := r.SilenceEntries(r.now, set)
	require.NoError(r, err)
	for _, e := range silences {
		r.must(e)
	}
	r.must(Tick{})
	r.looks(n, offline...)
	got, _ := r.Rollout("r1")
	got.Describe(r.now)
	return got
}

func TestSilentCanaryKeepsItsPlace(t *testing.T) {
	for since, begin := range map[string]func(*rig, int){
		"it received the command": func(r *rig, i int) { r.must(lease(agentName(i), "r1:"+agentName(i))) }, // an earlier version
		"it began to install":     func(r *rig, i int) { require.True(r, r.asks(i, r.downloads(i))) },
		"it began to reboot": func(r *rig, i int) {
			r.must(AnnounceChange{AgentID: agentName(i), CommandID: r.downloads(i), Phase: api.PhaseRebooting})
		},
	} {
		t.Run(since, func(t *testing.T) {
			r, wave := canaries(t, 4, 1, 0)
			canary := wave[0]
			begin(r, canary)
			r.after(0, 4, canary)
			got := r.after(4*time.Minute, 4, canary)
			require.Equal(t, []any{api.RolloutRunning, 1}, []any{got.State, got.Released})
			require.Equal(t, agentName(canary)+" has been silent for 4 min since "+since, got.Concerns[0].Summary)

			got = r.after(lostAfter, 4, canary)
			require.Equal(t, []any{api.RolloutHalted, 1, 1}, []any{got.State, got.Released, got.Failures()})
			require.Equal(t, api.WaveCounts{Agents: 1, Failed: 1}, got.OpenWave)

			r.must(report(agentName(canary), says("done", "r1:"+agentName(canary), api.StateSucceeded)))
			got = r.after(0, 4)
			require.Equal(t, []any{api.RolloutHalted, 0}, []any{got.State, got.Failures()})
			require.Equal(t, agentName(canary)+" is back, and its command has succeeded", got.Concerns[0].Summary)
			r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
			require.Len(t, r.due(4), 3)
		})
	}
}

// Neither the return nor the timeout of an agent that the operator has given up changes a later wave.
func TestResumeWithoutTheLostAgent(t *testing.T) {
	for _, returns := range []bool{true, false} {
		r := held(t, 4)
		r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}, {Agents: 2}}, MaxFailurePercent: 5}))
		canary := r.due(4)[0]
		id := r.downloads(canary)
		r.asks(canary, id)
		r.after(0, 4, canary)
		r.after(lostAfter, 4, canary)
		r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
		if returns {
			r.must(report(agentName(canary), says("done", id, api.StateSucceeded)))
		}
		got := r.after(time.Duration(api.DefaultTimeout), 4, canary)
		require.Equal(t, []any{api.RolloutRunning, 2, api.WaveCounts{Agents: 1}}, []any{got.State, got.Wave, got.OpenWave})
	}
}

func TestRestartThatWaitsForAWindowIsNotLost(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	r.must(AnnounceChange{AgentID: agentName(wave[0]), CommandID: r.downloads(wave[0]), Phase: api.PhaseWaiting})
	r.after(0, 4, wave...)
	got := r.after(10*time.Hour, 4, wave...)
	require.Equal(t, []any{api.RolloutRunning, 1, api.ConcernSilent}, []any{got.State, got.Released, got.Concerns[0].Kind})
}

// An agent loses its link during the download, and returns while its replacement is being tried.
func TestReplacedAgentFollowsWithTheNextWave(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	id := r.downloads(wave[0])
	r.after(0, 4, wave...)
	got := r.after(2*lostAfter, 4, wave...)
	require.Equal(t, []any{api.RolloutRunning, 2, 0}, []any{got.State, got.Released, len(got.Concerns)})

	require.False(t, r.asks(wave[0], id))
	require.False(t, r.asks(wave[0], id), "the answer was lost")
	_, waiting := r.DueCommands(agentName(wave[0]), nil, r.now, nil, 0)
	require.Contains(t, waiting[0].Reason, "another agent took its place")
	course := r.RemainingWork("")[0]
	require.Equal(t, waiting[0].Reason, course.Verdict(uint32(wave[0]), r.now).Reason)
	r.refuses(api.CodeConflict, lease(agentName(wave[0]), id+":2"))
	r.reopened()

	r.finishes("r1", r.due(4)[0], api.StateSucceeded, "")
	require.True(t, r.asks(wave[0], r.downloads(wave[0])))
}

func TestDownloadThatTimesOutOfflineHaltsNothing(t *testing.T) {
	for name, plan := range map[string]api.Plan{
		"replaced":  {Waves: []api.Wave{{Agents: 1}}},
		"by label":  {Waves: []api.Wave{{Labels: canaryLabel}}},
		"last wave": {},
	} {
		r := held(t, 4)
		plan.MaxFailurePercent = 5
		r.must(LabelAgent{AgentID: agentName(2), Set: canaryLabel}, planned(version("r1", "1.0.0"), plan))
		off := r.due(4)[0]
		r.downloads(off)
		r.after(0, 4, off)
		got := r.after(time.Duration(api.DefaultTimeout), 4, off)
		require.Equal(t, []any{api.RolloutRunning, 1, 0}, []any{got.State, got.Wave, got.OpenWave.Failed}, name)
	}
}

func TestExpiryReleasesNoReplacedAgent(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}, Expiry: api.Duration(2 * time.Hour)}))
	off := r.due(4)[0]
	id := r.downloads(off)
	r.after(0, 4, off)
	canary := r.due(4)[0]
	r.asks(canary, r.downloads(canary))
	r.after(2*time.Hour, 4, off)
	require.False(t, r.asks(off, id))
	require.Equal(t, "nothing", r.desired(off, ""), "no follow-up passes the canary")
	r.after(0, 4, canary)
	require.Equal(t, 1, r.after(lostAfter, 4, canary).Lost)
}

func TestLostAgentStaysNamedAfterItsTimeout(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	r.asks(wave[0], r.downloads(wave[0]))
	r.after(0, 4, wave...)
	got := r.after(time.Duration(api.DefaultTimeout), 4, wave...)
	require.Equal(t, []any{1, 1}, []any{got.Counts[api.StateTimedOut], got.Failures()})
	require.Contains(t, got.Concerns[0].Summary, "silent for 24 h 0 min since it began to install, and counts as failed")
	require.Contains(t, r.after(0, 4).Concerns[0].Summary, "is back, and its command had timed out")
}

func TestRevokedAgentLeavesItsPlaceToAnother(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	r.must(RevokeAgent{ID: agentName(wave[0])}, WithdrawAgent{agentName(wave[0])})
	require.Len(t, r.due(4), 1)
	require.Equal(t, 1, r.after(0, 4).Wave)
}

func TestRevokingTheOnlyCanaryOfALabelHalts(t *testing.T) {
	r := held(t, 4)
	r.must(LabelAgent{AgentID: agentName(2), Set: canaryLabel}, planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Labels: canaryLabel}}}))
	r.must(RevokeAgent{ID: agentName(2)}, WithdrawAgent{agentName(2)})
	require.Equal(t, api.RolloutHalted, r.rolloutState("r1"))
	r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
	require.Len(t, r.due(4), 3)
}

func TestCancelledCommandOfAnOfflineAgentGetsNoOtherTry(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	id := r.downloads(wave[0])
	r.must(CancelCommand{id})
	r.after(0, 4, wave...)
	r.after(time.Duration(api.DefaultTimeout), 4, wave...)
	c, _ := r.Command(id)
	require.Equal(t, api.StateTimedOut, c.State)
}

func TestHaltStopsAgentsThatHaveNotBegun(t *testing.T) {
	r, wave := canaries(t, 4, 2, 0)
	id := r.downloads(wave[0])
	r.finishes("r1", wave[1], api.StateRolledBack, api.ErrorHealth)
	require.False(t, r.asks(wave[0], id))
	c, _ := r.Command(id)
	require.True(t, c.Repeated)
	r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
	require.True(t, r.asks(wave[0], r.downloads(wave[0])))
}

func TestAgentWhoseFirstTryFailedIsNotReplaced(t *testing.T) {
	for class, released := range map[api.ErrorClass]int{api.ErrorInstall: 1, api.ErrorNetwork: 2} {
		r, wave := canaries(t, 4, 1, 0)
		r.finishes("r1", wave[0], api.StateFailed, class)
		require.Equal(t, released, r.after(0, 4, wave...).Released, class)
	}
}

func TestRevokingADeadCanaryOpensNoWave(t *testing.T) {
	r, wave := canaries(t, 4, 1, 0)
	r.asks(wave[0], r.downloads(wave[0]))
	r.must(RevokeAgent{ID: agentName(wave[0])}, WithdrawAgent{agentName(wave[0])})
	require.Equal(t, api.RolloutHalted, r.rolloutState("r1"))
}

func TestFollowUpLosesAnAgent(t *testing.T) {
	r := held(t, 1)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.must(FollowUp{AgentID: agentName(0), Artifact: "app"})
	r.asks(0, r.downloads(0))
	r.after(0, 1, 0)
	r.after(lostAfter, 1, 0)
	got, _ := r.Rollout("r1.1")
	require.Equal(t, 1, got.Failures())
	require.True(t, got.OnlyOffline(), "nobody waits for it")
}

func TestSilenceDuringAScanMeansOffline(t *testing.T) {
	r := held(t, 2)
	r.must(CreateRollout{ID: "r1", Kind: api.KindScan, Selector: everybody}, lease(agentName(0), "r1:"+agentName(0)))
	got := r.after(0, 2, 0)
	require.Equal(t, []int{1, 0}, []int{got.Offline, len(got.Concerns)})
}

func TestSoak(t *testing.T) {
	soaking := func(t *testing.T) (*rig, int, EndSoak) {
		t.Helper()
		r, wave := canaries(t, 3, 1, time.Hour)
		r.finishes("r1", wave[0], api.StateSucceeded, "")
		return r, wave[0], EndSoak{AgentID: agentName(wave[0]), CommandID: "r1:" + agentName(wave[0])}
	}
	t.Run("passed", func(t *testing.T) {
		r, canary, well := soaking(t)
		r.must(well)
		require.Equal(t, "the soak of 1 agent of wave 1 of 2: 39 min left", r.after(20*time.Minute, 3).Waiting)
		require.Equal(t, 1, r.after(time.Hour, 3).Wave, "time alone proves nothing")
		require.Len(t, r.Soaks(agentName(canary)), 1)
		r.must(well)
		r.refuses(api.CodeConflict, well)
		for _, i := range r.due(3) {
			r.finishes("r1", i, api.StateSucceeded, "")
		}
		require.Equal(t, api.RolloutDone, r.rolloutState("r1"), "no wave waits for the last one")
	})
	t.Run("failed", func(t *testing.T) {
		r, canary, ill := soaking(t)
		ill.Problem = "container web has restarted 2 times"
		r.must(ill)
		got := r.after(0, 3)
		require.Equal(t, []any{api.RolloutHalted, 1, 1}, []any{got.State, got.Counts[api.StateSucceeded], got.Failures()})
		require.Equal(t, agentName(canary)+" failed its soak: "+ill.Problem, got.Concerns[0].Summary)
		require.Empty(t, r.Soaks(agentName(canary)))

		require.False(t, r.ReplacesProblem(ill))
		ill.Problem += "; the machine has undone the set"
		require.True(t, r.ReplacesProblem(ill))
		r.must(ill)
		got = r.after(0, 3)
		require.Equal(t, []any{api.RolloutHalted, 1, ill.Problem}, []any{got.State, got.Failures(), got.Concerns[0].Problem})
		r.refuses(api.CodeConflict, EndSoak{AgentID: ill.AgentID, CommandID: ill.CommandID})
	})
	t.Run("silent", func(t *testing.T) {
		r, canary, well := soaking(t)
		r.after(0, 3, canary)
		got := r.after(2*time.Hour, 3, canary)
		require.Equal(t, []any{api.RolloutHalted, 1}, []any{got.State, got.Unwell})
		r.must(well, ChangeRollout{ID: "r1", Action: api.RolloutResume})
		require.Equal(t, "the soak of 1 agent of wave 1 of 2: 59 min left", r.after(0, 3).Waiting, "its silence does not count")
	})
	t.Run("only wave", func(t *testing.T) {
		r, _ := canaries(t, 1, 1, time.Hour)
		r.finishes("r1", 0, api.StateSucceeded, "")
		require.Equal(t, api.RolloutRunning, r.rolloutState("r1"))
		r.must(EndSoak{AgentID: agentName(0), CommandID: "r1:" + agentName(0), Problem: "ill"})
		got, _ := r.Rollout("r1")
		require.Equal(t, []any{api.RolloutHalted, 1}, []any{got.State, got.Unwell})
	})
	t.Run("history is trimmed", func(t *testing.T) {
		r, _, well := soaking(t)
		r.must(EditSettings{Values: map[api.SettingKey]string{api.SettingHistoryAge: "10m"}})
		r.after(2*time.Hour, 3)
		r.must(well)
		require.Len(t, r.due(3), 2)
	})
}

// The agents that are still in their soak belong to the sample that the failure rate is judged by.
func TestFewFailuresAmongManySoakingAgents(t *testing.T) {
	r := held(t, 60)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 50}}, SuccessPercent: 70, MaxFailurePercent: 30, Soak: api.Duration(time.Hour)}))
	for n, i := range r.due(60) {
		r.finishes("r1", i, api.StateSucceeded, "")
		if n >= 38 {
			r.must(EndSoak{AgentID: agentName(i), CommandID: "r1:" + agentName(i), Problem: "ill"})
		}
	}
	require.Equal(t, api.RolloutRunning, r.rolloutState("r1"))
}

func TestLateAgentOfAnEarlierWaveProvesNothing(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 2}, {Agents: 3}}, SuccessPercent: 50}))
	for _, i := range r.due(4) {
		r.finishes("r1", i, api.StateSucceeded, "")
	}
	got, _ := r.Rollout("r1")
	require.Equal(t, []any{2, api.WaveCounts{Agents: 1}}, []any{got.Wave, got.OpenWave})
}

func TestReasonsAreKeptWhole(t *testing.T) {
	long := strings.Repeat("x", 1000)
	r := town(t, 1)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Retries: api.DefaultRetries()}))
	failed := says("p1", "r1:"+agentName(0), api.StateFailed)
	failed.Failure, failed.Inventory = &api.Failure{Class: api.ErrorInstall, Message: long}, &api.Inventory{At: epoch, Reboot: long}
	r.must(lease(agentName(0), failed.CommandID), report(agentName(0), failed))
	c, _ := r.Command(failed.CommandID)
	inv, _ := r.Inventory(agentName(0))
	require.Equal(t, []string{long, long}, []string{c.Failure.Message, inv.Reboot})
}

var canaryLabel = map[string]string{"ring": "canary"}
