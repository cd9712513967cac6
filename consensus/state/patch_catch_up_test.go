package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

func ofPolicy(packages ...string) api.PatchSet {
	s := setWith(packages...)
	s.Policy = "monthly"
	return s
}

// lateShop has had two patch days of a policy, and a person's set. Agent 0 has all three. Agent 1 was off, agent 2
// is new, and both have just polled.
func lateShop(t *testing.T) *rig {
	t.Helper()
	r := held(t, 2)
	r.rollsOutSet("january", ofPolicy("openssl 2"))
	r.rollsOutSet("own", setWith("vim 2"))
	r.rollsOutSet("february", ofPolicy("core 2"))
	require.Empty(t, r.PatchDays(), "nothing is proved")
	for _, name := range []string{"january", "own", "february"} {
		r.installsSet(name, 0, api.StateSucceeded, changing(0))
		require.False(t, r.HasMissedPatchDay(agentName(1), name), "it is online")
		r.must(SetOffline{name, bitmapOf(1)})
	}
	r.must(enrol(agentName(2), "eu", "t1", nil))
	for i := range 3 {
		require.Equal(t, i > 0, r.HasMissedPatchDay(agentName(i), "february"))
		r.must(NoteLate{AgentID: agentName(i), Rollout: "february"})
	}
	r = fromSnapshot(t, r)
	require.Equal(t, waits.CatchUp, r.waitCode("january", 1))
	require.Equal(t, map[string]bool{"january": false, "february": false, "own": true}, r.lackedSets(2))
	return r
}

func (r *rig) catchesUp() {
	r.Helper()
	r.catchesUpWith("bash 2", "core 2", "openssl 2")
}

func (r *rig) catchesUpWith(packages ...string) {
	r.Helper()
	s := ofPolicy(packages...)
	s.Base = "february"
	s.CatchUp = true
	late := []string{agentName(1), agentName(2)}
	r.must(r.publishesSet("late", s), planned(setRollout("late", "late", api.Selector{Agents: late}), api.Plan{}))
	require.Empty(r, r.PatchDays()[0].Late, "a run that is killed here must not sign again")
	r.must(SeeLate{Rollout: "february", Agents: late})
}

func TestCatchUpReplacesThePolicysSets(t *testing.T) {
	r := lateShop(t)
	r.scansDebian(2, "12")
	want := api.PatchDay{Policy: "monthly", Set: "february", Rollout: "february", Late: []string{agentName(2)}, Unscanned: []string{agentName(1)}}
	require.Equal(t, []api.PatchDay{want}, r.PatchDays())
	r.catchesUp()
	r.wait(2 * day)
	require.Equal(t, api.StateCancelled, r.state("january:"+agentName(1)))
	require.Equal(t, map[string]bool{"january": false, "february": false, "own": true, "late": false}, r.lackedSets(2))

	r.installsSet("late", 2, api.StateSucceeded, changing(0, 1, 2))
	require.Equal(t, map[string]bool{"own": true}, r.lackedSets(2))
	r.installsSet("late", 1, api.StateFailed, changing(0))
	require.True(t, r.lackedSets(1)["january"], "after a failure the sets add up")
	require.Empty(t, r.Blocks(nil), "one late machine halts nothing")
}

func TestLateMachineWaitsOnceForARun(t *testing.T) {
	r := lateShop(t)
	r.must(SeeLate{Rollout: "february", Agents: []string{agentName(2)}})
	require.True(t, r.lackedSets(2)["january"])
	r.wait(2 * time.Hour)
	require.Equal(t, waits.CatchUp, r.waitCode("january", 1))
	require.True(t, r.TickDue(r.now.Add(time.Hour)))
	r.wait(time.Hour)
	r.must(NoteLate{AgentID: agentName(1), Rollout: "february"})
	require.Empty(t, r.waitCode("january", 1))
	require.Equal(t, []string{agentName(1)}, r.PatchDays()[0].Unscanned, "a later run can still bring the rest")
}

func TestFailedCatchUpsHaltTheirBase(t *testing.T) {
	r := lateShop(t)
	r.catchesUp()
	r.installsSet("late", 1, api.StateFailed, changing(0))
	r.installsSet("late", 2, api.StateFailed, changing(2))
	require.Equal(t, api.RolloutHalted, r.rolloutState("february"))
	require.Equal(t, []string{"bash 2", "openssl 2"}, r.blockedVersions())
	require.Equal(t, []string{agentName(1), agentName(2)}, r.Blocks(nil)[0].Agents)
}

func TestOtherSetsKeepThePolicysLastPatchDay(t *testing.T) {
	r := lateShop(t)
	r.wait(setsAddUpFor + day)
	r.rollsOutSet("may", setWith("vim 3"))
	require.Equal(t, []string{"may", "february"}, r.AssignedVersions(api.PatchesArtifact))
}

func TestRollbackAlsoUndoesASetThatHadNothingToDo(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("openssl 2"))
	r.rollsOutSet("b", setWith("openssl 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	r.installsSet("b", 0, api.StateSucceeded, &api.PatchResult{Unchanged: true, Skipped: true})
	require.Empty(t, r.DesiredVersions(agentName(0), []api.Installed{{Name: api.PatchesArtifact, Version: "a", SHA256: "ab"}}, true))

	r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)})
	r.installsSet("back", 0, api.StateSucceeded, nil)
	require.Equal(t, map[string]bool{"b": false}, r.lackedSets(0))
	r.must(resumeOf("a"))
	require.Equal(t, map[string]bool{"b": true}, r.lackedSets(0))
}

func TestRollbackWithoutARolloutBlocksTheSetThatChangedTheMachine(t *testing.T) {
	for name, c := range map[string]struct {
		result api.PatchResult
		want   string
	}{
		"nothing to do":         {api.PatchResult{Unchanged: true, Skipped: true}, "openssl 2"},
		"an owed restart":       {api.PatchResult{Skipped: true}, "openssl 2"},
		"the current set again": {api.PatchResult{Unchanged: true}, "vim 2"},
	} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("openssl 2"))
		r.rollsOutSet("b", setWith("vim 2"))
		r.installsSet("a", 0, api.StateSucceeded, changing(0))
		r.installsSet("b", 0, api.StateSucceeded, &c.result)
		r = fromSnapshot(t, r)
		r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: api.Selector{Agents: []string{agentName(0)}}})
		r.installsSet("back", 0, api.StateSucceeded, nil)
		require.Equal(t, []string{c.want}, r.blockedVersions(), name)
	}
}

func TestRollbackOfACatchUpLeavesItsSetsMissing(t *testing.T) {
	r := lateShop(t)
	r.catchesUp()
	r.installsSet("late", 2, api.StateSucceeded, changing(0, 1, 2))
	late, _ := r.Rollout("late")
	r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: late.Selector, RollbackOf: "late", Members: bitmapOf(2)})
	r.installsSet("back", 2, api.StateSucceeded, nil)
	require.Equal(t, map[string]bool{"january": false, "february": false, "own": true}, r.lackedSets(2))
}

func TestSingleSetWaitsOnlyOnAMachineThatItsApprovalDidNotKnow(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("may", ofPolicy("core 2"))
	r.installsSet("may", 0, api.StateSucceeded, changing(0))
	r.must(SetOffline{"may", bitmapOf(1)}, enrol(agentName(2), "eu", "t1", nil))
	r.must(NoteLate{AgentID: agentName(1), Rollout: "may"}, NoteLate{AgentID: agentName(2), Rollout: "may"})
	require.Empty(t, r.waitCode("may", 1))
	require.Equal(t, map[string]bool{"may": false}, r.lackedSets(2))
}

func TestRemainderOfAnEarlierDateIsNotTheLastPatchDay(t *testing.T) {
	r := held(t, 2)
	january := ofPolicy("core 2")
	january.Frozen = epoch.Add(-30 * day)
	r.rollsOutSet("february", ofPolicy("core 3"))
	r.rollsOutSet("rest", january)
	r.installsSet("rest", 0, api.StateSucceeded, changing(0))
	require.Equal(t, "rest", r.PatchDays()[0].Set)
	r.installsSet("february", 0, api.StateSucceeded, changing(0))
	require.Equal(t, "february", r.PatchDays()[0].Set)

	january.Base = "rest"
	january.CatchUp = true
	r.must(enrol(agentName(2), "eu", "t1", nil))
	r.must(r.publishesSet("late", january), setRollout("late", "late", api.Selector{Agents: []string{agentName(2)}}))
	r.installsSet("late", 2, api.StateSucceeded, changing(0))
	require.Equal(t, map[string]bool{"february": true}, r.lackedSets(2))
}

func TestSetRemainsForAPackageThatTheCatchUpOmits(t *testing.T) {
	for installed, remains := range map[string]bool{"1": true, "2": false, "": true} {
		r := lateShop(t)
		if installed != "" {
			r.scansOpenSSL(2, installed, "3")
		}
		r.catchesUpWith("core 2")
		r.installsSet("late", 2, api.StateSucceeded, changing(0))
		require.Equal(t, remains, r.lackedSets(2)["january"], "openssl %q", installed)
		require.NotContains(t, r.lackedSets(2), "february")
	}
}
