package state

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// brokenShop returns six agents, of which an aborted rollout has broken one in the site berlin.
func brokenShop(t *testing.T, broken int) *rig {
	t.Helper()
	r := held(t, 6)
	r.must(planned(version("bad", "1.0.0"), api.Plan{PerSite: 1}))
	id := r.downloads(broken)
	r.must(begins(id))
	r.reports(id, api.StateFailed, api.ErrorInstall)
	r.must(CancelRollout{"bad"})
	return r
}

func (r *rig) changesInBerlin(i int) {
	r.Helper()
	id := r.downloads(i)
	r.must(begins(id))
	r.reports(id, api.StateSucceeded, "")
	r.reopened()
}

func TestCorrectionDrawsTheBrokenMachine(t *testing.T) {
	for broken := range 6 {
		r := brokenShop(t, broken)
		r.must(planned(version("r1", "2.0.0"), api.Plan{PerSite: 1, Waves: []api.Wave{{Agents: 1}}}))
		require.Equal(t, []int{broken}, r.due(6))
		r.after(0, 6, broken)
		require.Len(t, r.due(6), 2, "whoever has taken its place does not keep it waiting")
	}
}

func TestCanaryPullsItsBrokenNeighbourIn(t *testing.T) {
	r := brokenShop(t, 5)
	r.inRing("canary", 0)
	r.inRing("early", 1, 2)
	r.must(planned(version("r1", "2.0.0"), api.Plan{PerSite: 1, Waves: ringWaves("canary", "early")}))
	r.refuses(api.CodeConflict, MakeWay{"r1", agentName(0), agentName(4)})
	r.refuses(api.CodeConflict, MakeWay{"r1", agentName(1), agentName(5)})

	pull := MakeWay{"r1", agentName(0), r.Verdict("r1:"+agentName(0), &Site{Name: "berlin"}).Machine}
	r.must(pull)
	require.False(t, r.WouldMakeWay(pull))
	r.changesInBerlin(5)
	r.changesInBerlin(0)
	require.Equal(t, []int{1, 2}, r.due(6))
}

func TestRepairedNeighbourWaitsForItsOwnWave(t *testing.T) {
	for name, c := range map[string]struct {
		second  int // the only agent of the second wave
		offline []int
	}{
		"of the last wave":   {second: 1},
		"of the second wave": {second: 5},
		"that was offline":   {second: 1, offline: []int{5}},
	} {
		t.Run(name, func(t *testing.T) {
			r := brokenShop(t, 5)
			r.inRing("canary", 0)
			r.inRing("early", c.second)
			repair := version("repair", "1.0.0")
			repair.Selector = api.Selector{Agents: []string{agentName(5)}}
			r.must(repair)
			id := r.downloads(5)
			r.must(begins(id))
			r.must(planned(version("r1", "2.0.0"), api.Plan{PerSite: 1, Waves: ringWaves("canary", "early")}))
			r.must(MakeWay{"r1", agentName(0), agentName(5)})
			r.after(0, 6, c.offline...)

			r.reports(id, api.StateSucceeded, "")
			r.reopened()
			for _, agent := range []int{0, c.second} {
				require.Equal(t, []int{agent}, r.due(6))
				require.Equal(t, api.WaveCounts{Agents: 1}, r.after(0, 6).OpenWave)
				r.changesInBerlin(agent)
			}
			require.Len(t, r.due(6), 4)
		})
	}
}

func TestExpiryReleasesNoRepairedNeighbour(t *testing.T) {
	r := brokenShop(t, 5)
	r.inRing("canary", 0)
	repair := version("repair", "1.0.0")
	repair.Selector = api.Selector{Agents: []string{agentName(5)}}
	r.must(repair)
	id := r.downloads(5)
	r.must(begins(id))
	r.must(planned(version("r1", "2.0.0"), api.Plan{PerSite: 1, Waves: ringWaves("canary"), Expiry: api.Duration(time.Hour)}))
	r.must(MakeWay{"r1", agentName(0), agentName(5)})
	r.reports(id, api.StateSucceeded, "")

	require.Equal(t, 6, r.after(2*time.Hour, 6).Counts[api.StateTimedOut])
	r.reopened()
	require.NotContains(t, r.desired(5, "1.0.0"), "2.0.0", "no follow-up passes the canary")
}

func TestDrawnCanaryYieldsIfItsNeighbourCannotBeRepaired(t *testing.T) {
	r := brokenShop(t, 5)
	r.must(planned(rollout("r1", api.Selector{Regions: []string{"eu"}}), api.Plan{PerSite: 1, Waves: []api.Wave{{Agents: 1}}}))
	first := r.due(6)[0]
	id := r.downloads(first)
	r.must(MakeWay{"r1", agentName(first), agentName(5)})
	r.after(0, 6, first)
	require.Equal(t, waits.Wave, r.Verdict(id, nil).Code)
	require.Len(t, r.due(6), 1)

	other := begins(r.downloads(r.due(6)[0]))
	other.Site = "paris"
	r.must(other)
	r.reopened()
	r.reports(other.CommandID, api.StateSucceeded, "")
	require.Equal(t, waits.Broken, r.Verdict(id, &Site{Name: "berlin"}).Code)
	require.Len(t, r.due(6), 1)
}

func TestDrawnCanaryYieldsIfAnotherRolloutHasLostItsNeighbour(t *testing.T) {
	r := held(t, 6)
	r.must(planned(version("r1", "1.0.0"), api.Plan{PerSite: 1, Waves: []api.Wave{{Agents: 1}}}))
	first := r.due(6)[0]
	neighbour := (first + 1) % 6
	other := rollout("other", api.Selector{Agents: []string{agentName(neighbour)}})
	other.Kind, other.Artifact, other.Version = api.KindReboot, "", ""
	r.must(planned(other, api.Plan{PerSite: 1}))
	r.must(begins(r.downloads(neighbour)))
	r.after(0, 6, neighbour)
	r.after(lostAfter, 6, neighbour)

	id := r.downloads(first)
	r.must(MakeWay{"r1", agentName(first), agentName(neighbour)})
	require.Equal(t, waits.Wave, r.Verdict(id, nil).Code)
	require.Equal(t, 1, r.after(0, 6, neighbour).OpenWave.Agents)
	due := slices.DeleteFunc(r.due(6), func(i int) bool { return i == first || i == neighbour })
	require.Len(t, due, 1, "a third machine tries the version")
}
