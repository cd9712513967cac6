package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
	"redflag/internal/wire/waits"
)

func pauseOf(id string) ChangeRollout  { return ChangeRollout{ID: id, Action: api.RolloutPause} }
func resumeOf(id string) ChangeRollout { return ChangeRollout{ID: id, Action: api.RolloutResume} }

func TestOnlyTheSignedPayloadDescribesASet(t *testing.T) {
	r := held(t, 2)
	signed := r.publishesSet("a", setWith("openssl 2"))
	other := r.publishesSet("b", setWith("openssl 3"))
	huge, err := NewDescribeSet("a", make([]byte, 1<<20))
	require.NoError(t, err)
	for _, payload := range [][]byte{other.Payload, huge.Payload, signed.Payload[:20], nil} {
		r.refuses(api.CodeInvalid, DescribeSet{Version: "a", Payload: payload})
	}
	r.refuses(api.CodeNotFound, DescribeSet{Version: "c", Payload: signed.Payload})
	require.Len(t, r.SetsToDescribe(r.now), 2)
	r.must(signed, signed, other)
	require.Empty(t, r.SetsToDescribe(r.now))

	r.must(setRollout("b", "b", everybody))
	r.wait(describedFor)
	r.must(r.publishesSet("c", setWith("openssl 4")))
	require.NotContains(t, r.Machine.index.sets, "a", "it is old, and nothing uses it")
	require.Empty(t, r.SetsToDescribe(r.now))
	r.must(setRollout("a", "a", everybody))
	require.Len(t, r.SetsToDescribe(r.now), 1)
}

func TestHaltBlocksTheSuspects(t *testing.T) {
	all := []string{"bash 2", "core 2", "openssl 2"}
	failing := func(name string) *api.PatchResult {
		result := changing(1, 2)
		result.Failed = []api.KeptPackage{{Name: name, Version: "2"}}
		return result
	}
	for name, c := range map[string]struct {
		result *api.PatchResult
		want   []string
	}{
		"what failed to install":    {failing("openssl"), all[2:]},
		"what the machine changed":  {changing(1, 2), all[1:]},
		"nothing beyond the set":    {failing("sudo"), all[1:]},
		"all without a report":      {nil, all},
		"all for a released agent":  {&api.PatchResult{Installed: 1}, all},
		"all if it names no change": {changing(7), all},
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.rollsOutSet("daily", setWith(all...))
			r.installsSet("daily", 0, api.StateFailed, c.result)
			require.Equal(t, c.want, r.blockedVersions())
			b := r.Blocks(nil)[0]
			require.Equal(t, []any{api.BlockHalted, []string{agentName(0)}, "shop.service has failed"}, []any{b.Cause, b.Agents, b.Failure})
		})
	}
}

func TestFailureThatChangedNothingBlocksNothing(t *testing.T) {
	halted := func(result *api.PatchResult) *rig {
		r := held(t, 3)
		r.rollsOutSet("a", setWith("bash 2", "openssl 2"))
		r.must(lease(agentName(1), "a:"+agentName(1)))
		r.installsSet("a", 0, api.StateFailed, result)
		require.NotEmpty(t, r.waitCode("a", 2), "the rollout itself halts")
		return r
	}
	unchanged := &api.PatchResult{Unchanged: true}
	named := &api.PatchResult{Unchanged: true, Failed: []api.KeptPackage{{Name: "bash", Version: "2"}}}
	require.Equal(t, []string{"bash 2"}, halted(named).blockedVersions())

	r := fromSnapshot(t, halted(unchanged))
	require.Empty(t, r.Blocks(nil))
	r.endsSet("a", 1, api.StateFailed, changing(1))
	require.Equal(t, []string{"openssl 2"}, r.blockedVersions(), "a machine that had begun before the halt")
}

func TestFailureAfterTheHaltAddsSuspects(t *testing.T) {
	r := held(t, 3)
	r.rollsOutSet("a", setWith("bash 2", "core 2", "openssl 2"))
	r.must(lease(agentName(1), "a:"+agentName(1)))
	r.installsSet("a", 0, api.StateFailed, changing(2))
	r.endsSet("a", 1, api.StateFailed, changing(0))
	require.Equal(t, []string{"bash 2", "openssl 2"}, r.blockedVersions())
}

func TestEveryStopBlocksUntilItsResume(t *testing.T) {
	for cause, stop := range map[api.BlockCause]func(*rig){
		api.BlockHalted:    func(r *rig) { r.installsSet("a", 0, api.StateFailed, nil) },
		api.BlockPaused:    func(r *rig) { r.must(pauseOf("a")) },
		api.BlockAborted:   func(r *rig) { r.must(CancelRollout{"a"}) },
		api.BlockWithdrawn: func(r *rig) { r.must(withdraws(r, RoleTargets, "patches/a")) },
		api.BlockRolledBack: func(r *rig) {
			r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)})
			require.Empty(r, r.waitCode("back", 0))
		},
	} {
		t.Run(string(cause), func(t *testing.T) {
			r := held(t, 2)
			r.rollsOutSet("a", setWith("openssl 2"))
			r.rollsOutSet("same", setWith("core 2", "openssl 2"))
			r.rollsOutSet("newer", setWith("openssl 3"))
			stop(r)
			r.must(enrol(agentName(2), "eu", "t1", nil))
			r = fromSnapshot(t, r)
			require.Equal(t, cause, r.Blocks(nil)[0].Cause)
			require.Equal(t, []string{"same"}, r.Blocks(nil)[0].Waiting)
			require.Equal(t, waits.Blocked, r.waitCode("same", 1))
			require.Empty(t, r.waitCode("newer", 1))
			r.refuses(api.CodeConflict, lease(agentName(1), "same:"+agentName(1)))
			r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(2), Artifact: api.PatchesArtifact, Rollout: "same"})

			r.must(resumeOf("a"))
			require.Empty(t, r.Blocks(nil))
			require.Empty(t, r.waitCode("same", 1))
		})
	}
}

func TestStopsThatBlockNothing(t *testing.T) {
	r := held(t, 2)
	r.must(r.publishesSet("a", setWith("openssl 2")), planned(setRollout("a", "a", everybody), api.Plan{RegionOrder: []string{"eu"}}))
	r.installsSet("a", 0, api.StateSucceeded, &api.PatchResult{Tried: new(false)})
	require.Equal(t, api.RolloutHalted, r.rolloutState("a"))
	require.Empty(t, r.Blocks(nil), "the canary has not tried the set")

	r.must(CancelRollout{"a"}, resumeOf("a"), CancelRollout{"a"})
	r.must(withdraws(r, RoleTargets, "patches/a"))
	require.Empty(t, r.Blocks(nil), "the set was released, and is not assigned")
	r.refuses(api.CodeConflict, resumeOf("a"))
}

func TestBlockOutlivesItsRollout(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("openssl 2"))
	r.must(CancelRollout{"a"})
	r.wait(400 * day)
	r.rollsOutSet("b", setWith("core 2"))
	r.wait(400 * day)
	r.rollsOutSet("c", setWith("openssl 2"))
	_, known := r.Rollout("a")
	require.False(t, known)
	require.Equal(t, waits.Blocked, r.waitCode("c", 0))
	r.must(resumeOf("a"))
	require.Empty(t, r.waitCode("c", 0))
}

func TestUndescribedSetWaitsWhileABlockExists(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("openssl 2"))
	description := r.publishesSet("b", setWith("core 2"))
	r.must(setRollout("b", "b", everybody))
	require.Empty(t, r.waitCode("b", 0))
	r.must(pauseOf("a"))
	require.Equal(t, waits.Unread, r.waitCode("b", 0))
	r.must(description)
	require.Empty(t, r.waitCode("b", 0))
}

func TestWhatPassesABlock(t *testing.T) {
	r := held(t, 2)
	released := setWith("openssl 2")
	released.Passes = nil
	r.rollsOutSet("a", setWith("openssl 2"))
	r.rollsOutSet("released-before", released)
	guessing := setWith("openssl 2")
	guessing.Passes = []string{(&block{Rollout: "a", Index: r.index + 4}).id()}
	r.rollsOutSet("guessed", guessing)
	r.must(pauseOf("a"))
	require.Equal(t, guessing.Passes[0], r.Blocks(nil)[0].ID)

	r.rollsOutSet("signed", guessing)
	r.rollsOutSet("unaware", setWith("openssl 2"))
	r.rollsOutSet("released-person", released)
	r.rollsOutSet("2026-03-01-released-timer", released)
	r.must(setRollout("again", "a", everybody))
	for _, id := range []string{"released-before", "guessed", "unaware", "2026-03-01-released-timer"} {
		require.Equal(t, waits.Blocked, r.waitCode(id, 0), id)
	}
	passing := []string{"signed", "released-person", "again"}
	for _, id := range passing {
		require.Empty(t, r.waitCode(id, 0), id)
	}
	r.must(resumeOf("a"), pauseOf("a"))
	for _, id := range passing {
		require.Equal(t, waits.Blocked, r.waitCode(id, 0), "%s after a later stop", id)
	}
}

func TestAbortOfAHaltedSetLetsItsRemainderGoOn(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("bash 2", "core 2", "openssl 2"))
	r.installsSet("a", 0, api.StateFailed, changing(2))
	r.rollsOutSet("remainder", setWith("core 2"))
	r.must(CancelRollout{"a"})
	require.Equal(t, []string{"bash 2", "openssl 2"}, r.blockedVersions())
	require.Empty(t, r.waitCode("remainder", 1))
}

// passing returns a set that passes the oldest block.
func (r *rig) passing(packages ...string) api.PatchSet {
	s := setWith(packages...)
	s.Passes = []string{r.Blocks(nil)[0].ID}
	return s
}

func TestNoEarlierPassBringsBackWhatIsRolledBack(t *testing.T) {
	for name, stop := range map[string]func(*rig){
		"pause": func(r *rig) { r.must(pauseOf("a")) },
		"halt":  func(r *rig) { r.installsSet("a", 0, api.StateFailed, changing(1)) },
		"halt and abort": func(r *rig) {
			r.installsSet("a", 0, api.StateFailed, changing(1))
			r.must(CancelRollout{"a"})
		},
	} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("core 2", "openssl 2"))
		stop(r)
		r.rollsOutSet("between", r.passing(r.blockedVersions()...))
		require.Empty(t, r.waitCode("between", 0), name)
		r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)})
		r.installsSet("back", 0, api.StateSucceeded, nil)
		r = fromSnapshot(t, r)
		require.Equal(t, waits.Blocked, r.waitCode("between", 0), name)
		r.rollsOutSet("after", r.passing("openssl 2"))
		require.Empty(t, r.waitCode("after", 0), name)
	}
}

func TestRollbackOfTheCanarySparesSetsWithoutTheCulprit(t *testing.T) {
	for name, back := range map[string]CreateRollout{
		"of the rollout": {Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)},
		"of the machine": {Selector: api.Selector{Agents: []string{agentName(0)}}},
	} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("core 2", "openssl 2", "shop 2"))
		r.installsSet("a", 0, api.StateFailed, changing(1, 2))
		r.rollsOutSet("remainder", setWith("core 2"))
		r.rollsOutSet("except", r.passing("openssl 2"))
		for _, id := range []string{"remainder", "except"} {
			r.installsSet(id, 0, api.StateSucceeded, &api.PatchResult{Unchanged: true, Skipped: true})
		}
		back.ID = "back"
		back.Kind = api.KindRollback
		back.Artifact = api.PatchesArtifact
		r.must(back)
		r.installsSet("back", 0, api.StateSucceeded, nil)
		r = fromSnapshot(t, r)
		require.Equal(t, map[string]bool{"remainder": true, "except": true}, r.lackedSets(0), name)
		require.Empty(t, r.waitCode("remainder", 1), name)
		require.Empty(t, r.waitCode("except", 1), name)
		r.rollsOutSet("unaware", setWith("openssl 2"))
		require.Equal(t, waits.Blocked, r.waitCode("unaware", 1), name)
	}
}

func TestProvedVersionsLeaveAPassedBlock(t *testing.T) {
	r := held(t, 2)
	all := []string{"bash 2", "core 2", "openssl 2"}
	r.rollsOutSet("a", setWith(all...))
	r.must(CancelRollout{"a"})
	passing := setWith("bash 2", "core 2")
	passing.Passes = []string{r.Blocks(nil)[0].ID}
	r.must(r.publishesSet("b", passing), setRollout("part", "b", api.Selector{Regions: []string{"eu"}}))
	r.installsSet("part", 0, api.StateSucceeded, changing(1))
	require.Equal(t, all, r.blockedVersions(), "the stopped rollout had more machines")

	r.must(setRollout("whole", "b", everybody))
	r.installsSet("whole", 0, api.StateSucceeded, changing(1))
	require.Equal(t, all, r.blockedVersions())
	r.installsSet("whole", 1, api.StateSucceeded, changing(1))
	require.Equal(t, []string{"bash 2", "openssl 2"}, r.blockedVersions(), "no machine has tried bash")
}

// signsFromNow makes every further change need an operator's signature.
func signsFromNow(r *rig) *governed {
	g := &governed{r, api.NewOperatorKey("c1", api.Founder)}
	g.must(InitCluster{ClusterID: "c1", Authorities: []byte("pem"), FounderKey: g.founder.Public()})
	return g
}

func TestNoBlockEndsWithoutASignature(t *testing.T) {
	r := held(t, 2)
	for _, name := range []string{"a", "b"} {
		r.rollsOutSet(name, setWith("openssl 2"))
		r.must(lease(agentName(0), name+":"+agentName(0)), lease(agentName(1), name+":"+agentName(1)))
	}
	g := signsFromNow(r)
	pause, pauses := g.steers(api.RolloutPause, "a")
	require.NoError(t, g.proposes(pause, pauses))

	for _, e := range []body{resumeOf("a"), Unassign{"a"}, setRollout("again", "a", everybody)} {
		require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(e).Err()), "%T", e)
	}
	require.Error(t, g.proposes(pause, resumeOf("a")), "a pause as a resume")
	empty, err := NewDescribeSet("a", []byte("{}"))
	require.NoError(t, err)
	g.apply(empty)
	for i := range 2 {
		g.endsSet("a", i, api.StateSucceeded, changing(0))
		g.endsSet("b", i, api.StateSucceeded, changing(0))
		g.must(scheduled(agentName(i), api.Inventory{At: g.now, Manager: "apt"}))
	}
	for range 12 {
		g.wait(100 * day)
	}
	require.Equal(t, []string{"openssl 2"}, g.blockedVersions())
	require.NoError(t, g.proposes(g.steers(api.RolloutResume, "a")))
	require.Empty(t, g.Blocks(nil))
}

func TestScopedOperatorBlocksAndReleasesWithinTheScope(t *testing.T) {
	r := held(t, 2)
	eu := api.Selector{Regions: []string{"eu"}}
	r.must(r.publishesSet("a", setWith("openssl 2")), setRollout("a", "a", eu))
	r.rollsOutSet("b", setWith("openssl 2"))
	g := signsFromNow(r)
	sam := g.operator("sam", api.OperatorRuns, &eu)
	after := func(key api.OperatorKey, e ChangeRollout) []api.WaitCode {
		require.NoError(t, g.proposes(g.request(key, "POST", "/v1/rollouts/"+e.ID+"/"+string(e.Action), struct{}{}), e))
		return []api.WaitCode{g.waitCode("b", 0), g.waitCode("b", 1)}
	}
	require.Equal(t, []api.WaitCode{waits.Blocked, ""}, after(sam, pauseOf("a")))
	require.Equal(t, []api.WaitCode{"", ""}, after(sam, resumeOf("a")))
	require.Equal(t, []api.WaitCode{waits.Blocked, waits.Blocked}, after(g.founder, pauseOf("a")))
	require.Equal(t, []api.WaitCode{"", waits.Blocked}, after(sam, resumeOf("a")))
	require.Empty(t, g.Blocks(&eu))
	require.Equal(t, []api.WaitCode{"", ""}, after(g.founder, resumeOf("a")))

	ask := api.CreateRolloutRequest{ID: "own", Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: "a", Selector: eu, Plan: allAtOnce(10)}
	own, err := NewRollout(ask, &eu)
	require.NoError(t, err)
	own.CreatedBy = "sam"
	require.NoError(t, g.proposes(g.request(sam, "POST", "/v1/rollouts", ask), own))
	g.installsSet("own", 0, api.StateFailed, nil)
	require.Equal(t, waits.Blocked, g.waitCode("b", 0))
	require.Empty(t, g.waitCode("b", 1))
}

func TestBlockCostsNothingForEachMachine(t *testing.T) {
	written := func(agents int) int {
		r := held(t, 1)
		r.must(token("many", api.TokenAgent, agents, nil))
		for i := 1; i < agents; i++ {
			r.must(enrol(agentName(i), "eu", "many", nil))
		}
		before := len(r.rows())
		r.rollsOutSet("a", ofPolicy("openssl 2"))
		r.installsSet("a", 0, api.StateSucceeded, changing(0))
		r.rollsOutSet("b", setWith("openssl 2"))
		r.must(CancelRollout{"b"}, enrol("late", "eu", "t1", nil))
		require.Equal(t, waits.Blocked, r.waitCode("a", agents-1))
		rows := len(r.rows()) - before

		db := r.db
		defer func() { r.db = db }()
		r.db = nil // a read panics
		require.Empty(t, r.lackedSets(0))
		for _, agent := range []string{agentName(0), agentName(1), "late"} {
			r.DesiredVersions(agent, nil, true)
			r.HasMissedPatchDay(agent, "a")
			require.Empty(t, r.CompetingCommands(agent))
			require.Empty(t, r.Pending(agent, nil, 0))
		}
		return rows
	}
	require.Equal(t, written(4), written(tier.Size(100, 1000, 100_000)))
}

func TestBlockIsMissedOnlyByItsOwnMachines(t *testing.T) {
	r := held(t, 2)
	first := api.Selector{Agents: []string{agentName(0)}}
	r.scansOpenSSL(1, "1", "2")
	r.rollsOutSet("a", setWith("openssl 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: first})
	r.installsSet("back", 0, api.StateSucceeded, nil)
	r.must(pauseOf("a"))
	missed := func(among *api.Selector) (byBlock []bool) {
		for _, b := range r.Blocks(among) {
			require.Equal(t, b.Missing, b.Security)
			byBlock = append(byBlock, b.Missing)
		}
		return byBlock
	}
	require.Equal(t, []bool{false, true}, missed(nil))
	require.Equal(t, []bool{false, false}, missed(&first))
	r.scansOpenSSL(0, "1", "2")
	require.Equal(t, []bool{true, true}, missed(&first))
}

func TestRollbackThatRepairsNothingLeavesTheMachineDown(t *testing.T) {
	for _, result := range []*api.PatchResult{nil, {Unhealthy: "shop.service is down"}} {
		r := held(t, 2)
		r.rollsOutSet("a", setWith("openssl 2"))
		r.installsSet("a", 0, api.StateFailed, changing(0))
		r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: api.PatchesArtifact, Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)})
		r.installsSet("back", 0, api.StateSucceeded, result)
		require.Equal(t, result != nil, r.UnhealthyAgents(api.PatchesArtifact).Contains(0))
	}
}
