package state

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// waysBack has the rollbacks of the set "a", which the first agent has.
var waysBack = map[string]CreateRollout{
	"of the rollout":  {Selector: everybody, RollbackOf: "a", Members: bitmapOf(0)},
	"of all machines": {Selector: everybody},
	"of named ones":   {Selector: api.Selector{Agents: []string{agentName(0), agentName(1)}}},
}

func (r *rig) rollsBackSet(e CreateRollout) {
	r.Helper()
	e.ID = "back"
	e.Kind = api.KindRollback
	e.Artifact = api.PatchesArtifact
	r.must(e)
}

// approves returns a person's set, which passes the blocks with which it shares a version.
func (r *rig) approves(packages ...string) api.PatchSet {
	s := setWith(packages...)
	for _, b := range r.Blocks(nil) {
		if slices.ContainsFunc(s.Packages, func(p api.PatchPackage) bool { return slices.Contains(b.Versions, p.PackageVersion()) }) {
			s.Passes = append(s.Passes, b.ID)
		}
	}
	return s
}

func TestRollbackAndCorrectionWorkInEitherOrder(t *testing.T) {
	succeeds := func(r *rig) { r.installsSet("a", 0, api.StateSucceeded, changing(0, 1)) }
	for stop, c := range map[string]struct {
		happens  func(*rig)
		excepted []string // empty if the culprit is left out by other means
	}{
		"halted":             {happens: func(r *rig) { r.installsSet("a", 0, api.StateFailed, changing(0, 1)) }},
		"halted by one":      {happens: func(r *rig) { r.installsSet("a", 0, api.StateFailed, changing(1)) }},
		"paused":             {happens: func(r *rig) { succeeds(r); r.must(pauseOf("a")) }},
		"running, by except": {happens: succeeds, excepted: []string{"shop"}},
	} {
		for way, back := range waysBack {
			// The letters are the rollback, and the approval, the description and the rollout of the correction.
			for _, order := range []string{"badr", "abdr", "adbr", "adrb"} {
				r := held(t, 2)
				r.rollsOutSet("a", setWith("openssl 2", "shop 2"))
				r.rollsOutSet("older", setWith("core 2", "shop 2"))
				c.happens(r)
				var description DescribeSet
				steps := map[rune]func(){
					'b': func() { r.rollsBackSet(back) },
					'a': func() {
						correction := r.approves("openssl 2")
						correction.Excepted = c.excepted
						description = r.publishesSet("b", correction)
					},
					'd': func() { r.must(description) },
					'r': func() { r.must(setRollout("b", "b", everybody)) },
				}
				for _, step := range order {
					steps[step]()
				}
				r.installsSet("back", 0, api.StateSucceeded, nil)
				require.Empty(t, r.waitCode("b", 0), "%s, %s, %s", stop, way, order)
				require.Empty(t, r.waitCode("b", 1), "%s, %s, %s", stop, way, order)
				require.Equal(t, waits.Blocked, r.waitCode("older", 1), "%s, %s, %s", stop, way, order)
			}
		}
	}
}

func TestOnlyACorrectionPassesALaterRollback(t *testing.T) {
	r := held(t, 2)
	without := func(name string) api.PatchSet {
		s := setWith("openssl 2")
		s.Excepted = []string{name}
		return s
	}
	r.rollsOutSet("earlier", without("shop"))
	r.rollsOutSet("a", setWith("openssl 2", "shop 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0, 1))
	r.rollsOutSet("unrelated", without("driver"))
	r.rollsOutSet("correction", without("shop"))
	r.must(pauseOf("a"))
	r.rollsOutSet("unaware", setWith("shop 2"))
	r.rollsBackSet(waysBack["of the rollout"])
	r = fromSnapshot(t, r)
	require.Empty(t, r.waitCode("correction", 1))
	for _, id := range []string{"earlier", "unrelated", "unaware"} {
		require.Equal(t, waits.Blocked, r.waitCode(id, 1), id)
	}
}

func TestExceptionOfAnotherPackageThanTheSuspectCorrectsNothing(t *testing.T) {
	for way, back := range waysBack {
		for _, excepted := range []string{"driver", "shop"} { // the latter for one of its architectures
			r := held(t, 2)
			r.rollsOutSet("a", setWith("driver 2", "shop 2"))
			b := setWith("shop 2")
			b.Excepted = []string{excepted}
			r.rollsOutSet("b", b)
			r.installsSet("a", 0, api.StateFailed, changing(1))
			r.rollsBackSet(back)
			require.Equal(t, waits.Blocked, r.waitCode("b", 1), "%s, except %s", way, excepted)
		}
	}
}

func TestNoNewMachineGetsASetThatIsRolledBack(t *testing.T) {
	for way, back := range waysBack {
		for _, end := range []api.State{api.StateFailed, api.StateSucceeded} {
			r := held(t, 2)
			r.rollsOutSet("a", setWith("shop 2"))
			r.installsSet("a", 0, api.StateSucceeded, changing(0))
			r.installsSet("a", 1, api.StateSucceeded, changing(0))
			if back.RollbackOf != "" {
				back.Members = bitmapOf(0, 1)
			}
			r.rollsBackSet(back)
			r.must(enrol(agentName(2), "eu", "t1", nil))
			require.Empty(t, r.lackedSets(2), "%s, before any result", way)
			r.installsSet("back", 0, end, nil)
			r.installsSet("back", 1, end, nil)
			r = fromSnapshot(t, r)
			require.Empty(t, r.lackedSets(2), "%s, %s", way, end)
			r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(2), Artifact: api.PatchesArtifact, Rollout: "a"})
			require.Equal(t, []string{"shop 2"}, r.blockedVersions(), "%s, %s", way, end)
		}
	}
}

func TestFailedRollbackOfOneMachineStopsTheSetOnlyThere(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("shop 2"))
	r.must(lease(agentName(0), "a:"+agentName(0)))
	r.rollsBackSet(CreateRollout{Selector: api.Selector{Agents: []string{agentName(0)}}})
	r.endsSet("a", 0, api.StateSucceeded, changing(0))
	r.installsSet("back", 0, api.StateFailed, nil)
	require.Len(t, r.Blocks(nil), 1)
	require.Empty(t, r.waitCode("a", 1))
}

func TestAbortOfAnUntriedSetLetsItsNewRolloutGoOn(t *testing.T) {
	r := held(t, 2)
	r.must(r.publishesSet("a", setWith("openssl 2")), planned(setRollout("a", "a", everybody), api.Plan{RegionOrder: []string{"eu"}}))
	r.installsSet("a", 0, api.StateSucceeded, &api.PatchResult{Tried: new(false)})
	require.Equal(t, api.RolloutHalted, r.rolloutState("a"))
	r.must(setRollout("again", "a", everybody), CancelRollout{"a"})
	require.Empty(t, r.waitCode("again", 1))
}
