package state

import (
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

var canary = map[string]string{api.CanaryLabel: api.CanaryRing}

// plain returns the rollout r1 as a node proposes it.
func plain(plan api.Plan) CreateRollout {
	return planned(version("r1", "1.0.0"), plan).WithDefaults(Level)
}

// allAtOnce returns a plan without waves, turns and soak.
func allAtOnce(failureLimit int) api.Plan {
	return api.Plan{Waves: []api.Wave{{Percent: 100}}, MaxFailurePercent: failureLimit, NoSiteLimit: true, NoSoak: true}
}

func (r *rig) shown() api.Rollout {
	r.Helper()
	r.reopened()
	out, ok := r.Rollout("r1")
	require.True(r, ok)
	return out
}

// released returns the numbers of those of n agents that may get their commands.
func (r *rig) released(n int) (agents []int) {
	for i := range n {
		if len(r.Pending(agentName(i), nil, 1)) > 0 {
			agents = append(agents, i)
		}
	}
	return agents
}

// passesSoak lets the default soak go by for an agent that has succeeded.
func (r *rig) passesSoak(i int) {
	r.Helper()
	r.now = r.now.Add(5 * time.Minute)
	r.must(EndSoak{AgentID: agentName(i), CommandID: "r1:" + agentName(i)})
}

func (r *rig) installs(i int, s api.State, class api.ErrorClass) {
	r.Helper()
	id := r.downloads(i)
	r.must(begins(id))
	r.reports(id, s, class)
}

func TestCompletedPlan(t *testing.T) {
	one, tenth, soak := api.Wave{Agents: 1}, api.Wave{Percent: 10}, api.Duration(5*time.Minute)
	usual := func(change func(*api.Plan)) api.Plan {
		p := api.Plan{Waves: []api.Wave{one}, DefaultWaves: true, MaxFailurePercent: 10, Soak: soak, HalfSite: true, DownloadEarly: true, Completed: true}
		change(&p)
		return p
	}
	all := []api.Wave{{Percent: 100}}
	for name, c := range map[string]struct {
		agents      int
		asked, want api.Plan
	}{
		"nothing asked":  {49, api.Plan{}, usual(func(*api.Plan) {})},
		"a large fleet":  {50, api.Plan{}, usual(func(p *api.Plan) { p.Waves = []api.Wave{one, tenth} })},
		"a copied plan":  {49, usual(func(p *api.Plan) { p.Waves = []api.Wave{{Labels: canary}, tenth} }), usual(func(*api.Plan) {})},
		"a single wave":  {50, api.Plan{Waves: all}, usual(func(p *api.Plan) { p.Waves, p.DefaultWaves = all, false })},
		"a threshold":    {4, api.Plan{SuccessPercent: 70}, usual(func(p *api.Plan) { p.SuccessPercent, p.MaxFailurePercent = 70, 30 })},
		"no failure":     {4, api.Plan{NoFailures: true}, usual(func(p *api.Plan) { p.NoFailures, p.MaxFailurePercent = true, 0 })},
		"no soak":        {4, api.Plan{NoSoak: true}, usual(func(p *api.Plan) { p.NoSoak, p.Soak = true, 0 })},
		"no site limit":  {4, api.Plan{NoSiteLimit: true}, usual(func(p *api.Plan) { p.NoSiteLimit, p.HalfSite = true, false })},
		"own site limit": {4, api.Plan{PerSite: 3}, usual(func(p *api.Plan) { p.PerSite, p.HalfSite = 3, false })},
		"fetching ahead": {4, api.Plan{FetchAhead: true}, usual(func(p *api.Plan) { p.FetchAhead, p.HalfSite, p.DownloadEarly = true, false, false })},
	} {
		r := held(t, c.agents)
		previewed := *r.CompletedPlan(plain(c.asked), r.Selected(api.Selector{All: true}))
		r.must(plain(c.asked))
		require.Equal(t, c.want, r.shown().Plan, name)
		require.Equal(t, c.want, previewed, name)
		r.must(EditSettings{Values: map[api.SettingKey]string{api.SettingSoak: "1h"}}, plain(c.asked)) // a repeated request
	}
}

func TestNodeCannotDropTheDefaults(t *testing.T) {
	g := govern(t)
	ask := api.CreateRolloutRequest{ID: "r2", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: api.Selector{All: true}}
	e, err := NewRollout(ask, nil)
	require.NoError(t, err)
	e.CreatedBy = api.Founder
	bare, err := Sign(g.request(g.founder, "POST", "/v1/rollouts", ask), e)
	require.NoError(t, err)
	bare.Node = "n1"
	require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(bare).Err()))
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", ask), e.WithDefaults(Level)))
}

func TestOfflineCanaryIsReplacedOnlyIfNoneIsLeft(t *testing.T) {
	r := held(t, 6)
	r.must(LabelAgent{AgentID: agentName(0), Set: canary}, LabelAgent{AgentID: agentName(1), Set: canary}, plain(api.Plan{}))
	require.Equal(t, []int{0, 1}, r.released(6))
	r.after(0, 6, 0)
	require.Equal(t, 2, r.shown().Released)
	r.after(0, 6, 0, 1)
	require.Equal(t, 3, r.shown().Released)
}

func TestWavesAreDrawnFromThePreferredAgents(t *testing.T) {
	r := held(t, 60)
	e := plain(api.Plan{})
	for _, set := range []*roaring.Bitmap{roaring.BitmapOf(7), roaring.BitmapOf(10, 11, 12, 13, 14)} {
		encoded, err := encodeBitmap(set)
		require.NoError(t, err)
		e.Preferred = append(e.Preferred, encoded)
	}
	r.must(e)
	first := r.released(60)
	require.Len(t, first, 1)
	require.Equal(t, uint32(7), r.Machine.index.ordinals[agentName(first[0])])
	r.installs(first[0], api.StateSucceeded, "")
	require.Empty(t, r.released(60), "the first machine is in its soak")
	r.passesSoak(first[0])
	second := r.released(60)
	require.Len(t, second, 5)
	for _, i := range second {
		require.InDelta(t, 12, r.Machine.index.ordinals[agentName(i)], 2)
	}
}

func TestLastWaveIsWatchedAfterTheRolloutIsDone(t *testing.T) {
	r := held(t, 3)
	r.must(LabelAgent{AgentID: agentName(0), Set: canary}, plain(api.Plan{}))
	r.installs(0, api.StateSucceeded, "")
	r.passesSoak(0)
	r.installs(1, api.StateSucceeded, "")
	require.Equal(t, api.RolloutRunning, r.shown().State)
	r.after(0, 3, 2)
	done := r.shown()
	require.Equal(t, api.RolloutDone, done.State)
	require.True(t, done.GoesOn())
	require.Equal(t, []int{1, 1}, []int{done.Soaking, done.Offline})

	r.must(EndSoak{AgentID: agentName(1), CommandID: "r1:" + agentName(1), Problem: "till.service has failed"})
	require.Equal(t, api.RolloutHalted, r.shown().State)
	require.Empty(t, r.released(3), "the machine that was offline does not get it")
}

func TestCancelledCommandDoesNotMakeARolloutDone(t *testing.T) {
	r := held(t, 2)
	r.must(plain(api.Plan{Waves: []api.Wave{{Percent: 100}}}))
	r.must(CancelCommand{CommandID: "r1:" + agentName(0)})
	r.after(0, 2, 1)
	require.Equal(t, api.RolloutRunning, r.shown().State)
}

func TestZeroToleratesNoFailure(t *testing.T) {
	for noFailures, want := range map[bool]api.RolloutState{false: api.RolloutRunning, true: api.RolloutHalted} {
		r := held(t, 20)
		r.must(plain(api.Plan{Waves: []api.Wave{{Percent: 100}}, NoFailures: noFailures}))
		r.installs(0, api.StateRolledBack, api.ErrorHealth)
		require.Equal(t, want, r.shown().State)
	}
}

// tills returns the commands of n machines that have downloaded a version, and a function that asks for one's turn.
func tills(t *testing.T, n int, site Site, plan api.Plan) (r *rig, ids []string, ask func(i int) api.Wait) {
	t.Helper()
	r = held(t, n)
	plan.Waves, plan.MaxFailurePercent = []api.Wave{{Percent: 100}}, 100
	r.must(plain(plan))
	for i := range n {
		ids = append(ids, r.downloads(i))
	}
	return r, ids, func(i int) api.Wait {
		r.reopened()
		e := begins(ids[i])
		e.Site, e.SiteSize, e.Voter = site.Name, site.Size, site.Voter
		why := r.ClearanceOf(ids[i], site).NoTurn
		if why.Code == "" {
			r.must(e)
		}
		return why
	}
}

func TestHalfOfASiteChangesAtATime(t *testing.T) {
	for size, want := range map[int]int{1: 1, 2: 1, 3: 1, 4: 2, 7: 3} {
		_, _, ask := tills(t, size, Site{Name: "berlin", Size: size}, api.Plan{})
		began := 0
		for i := range size {
			if ask(i).Code == "" {
				began++
			}
		}
		require.Equal(t, want, began, "a site of %d", size)
	}
}

func TestShortTurnEndsWhileTheSoakGoesOn(t *testing.T) {
	r, ids, ask := tills(t, 2, Site{Name: "berlin", Size: 2}, api.Plan{})
	ask(0)
	r.reports(ids[0], api.StateSucceeded, "")
	well := EndSoak{AgentID: agentName(0), CommandID: ids[0]}
	r.must(well)
	require.Equal(t, waits.Turn, ask(1).Code)
	r.now = r.now.Add(shortTurn)
	require.Equal(t, waits.Turn, ask(1).Code, "nobody has looked at the machine")
	r.must(well)
	require.Empty(t, ask(1))
	require.Equal(t, 1, r.shown().Soaking)
}

func TestBrokenMachineKeepsOnlyItsOwnTurn(t *testing.T) {
	r, ids, ask := tills(t, 5, Site{Name: "berlin", Size: 5}, api.Plan{NoSoak: true})
	ask(0)
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth) // it works as before
	ask(1)
	r.reports(ids[1], api.StateFailed, api.ErrorHealth)
	require.Empty(t, ask(2))
	require.Equal(t, waits.Turn, ask(3).Code)
	r.reports(ids[2], api.StateFailed, api.ErrorHealth)
	require.Equal(t, waits.Broken, ask(3).Code)

	require.Equal(t, []Breakage{{CommandID: ids[1], KeepsTurn: true}}, r.Breakages(agentName(1)))
	r.refuses(api.CodeConflict, NoteRepair{AgentID: agentName(1), CommandID: ids[2]})
	r.must(NoteRepair{AgentID: agentName(1), CommandID: ids[1]})
	require.Empty(t, ask(3))
	require.Equal(t, waits.Turn, ask(4).Code)
}

func TestRepairDoesNotLiftAnOwnLimit(t *testing.T) {
	r, ids, ask := tills(t, 2, Site{Name: "berlin", Size: 2}, api.Plan{PerSite: 1})
	ask(0)
	r.reports(ids[0], api.StateFailed, api.ErrorHealth)
	r.must(NoteRepair{AgentID: agentName(0), CommandID: ids[0]})
	require.Equal(t, waits.Broken, ask(1).Code)
}

func TestVotersTakeTurnsWithoutASiteLimit(t *testing.T) {
	r, ids, ask := tills(t, 2, Site{Name: "berlin", Size: 2, Voter: true}, api.Plan{NoSiteLimit: true, NoSoak: true})
	require.Empty(t, ask(0))
	require.Equal(t, waits.Turn, ask(1).Code)
	r.reports(ids[0], api.StateSucceeded, "")
	require.Contains(t, r.ClearanceOf(ids[1], Site{Name: "berlin", Voter: true, Absent: "n3"}).NoTurn.Reason, "n3")
	require.Empty(t, ask(1))
}

func TestBrokenMachineKeepsItsTurnForOtherArtifacts(t *testing.T) {
	site := Site{Name: "berlin", Size: 2}
	r, ids, ask := tills(t, 2, site, api.Plan{})
	ask(0)
	r.reports(ids[0], api.StateFailed, api.ErrorHealth)
	r.must(CreateRollout{ID: "boot", Kind: api.KindReboot, Selector: api.Selector{Agents: []string{agentName(1)}}}.WithDefaults(Level))
	reboot := api.CommandID("boot", agentName(1))
	require.Equal(t, waits.Broken, r.Verdict(reboot, &site).Code)
	r.must(NoteRepair{AgentID: agentName(0), CommandID: ids[0]})
	require.Empty(t, r.Verdict(reboot, &site))
}

func TestMachineThatIsSwitchedOffInItsSoakHaltsNothing(t *testing.T) {
	for off, want := range map[int]api.RolloutState{1: api.RolloutDone, 3: api.RolloutHalted} {
		r := held(t, 4)
		r.must(plain(api.Plan{Waves: []api.Wave{{Percent: 100}}}))
		for i := range 4 {
			r.installs(i, api.StateSucceeded, "")
		}
		silent := []int{0, 1, 2}[:off]
		r.after(0, 4, silent...)
		r.after(lostAfter, 4, silent...)
		require.Equal(t, want, r.shown().State)
		require.Equal(t, off, r.shown().Unwell)
	}
}

func TestLaterWaveDoesWithoutTheNeighbourOfABrokenMachine(t *testing.T) {
	r := held(t, 150)
	r.must(plain(api.Plan{NoSoak: true}))
	r.installs(r.released(150)[0], api.StateSucceeded, "")
	second := r.released(150)
	first := begins(r.downloads(second[0]))
	first.SiteSize = 2
	r.must(first)
	r.reports(first.CommandID, api.StateFailed, api.ErrorHealth)
	r.must(MakeWay{Rollout: "r1", AgentID: agentName(second[1]), Neighbour: agentName(second[0])})
	for _, i := range r.released(150) {
		r.installs(i, api.StateSucceeded, "")
	}
	require.Equal(t, 3, r.shown().Wave)
}

func TestOnlyARolloutThatCanReachOthersHalts(t *testing.T) {
	for want, to := range map[api.RolloutState]api.Selector{api.RolloutDone: {Agents: []string{agentName(0)}}, api.RolloutHalted: {All: true}} {
		r := held(t, 1)
		e := plain(api.Plan{})
		e.Selector = to
		r.must(e)
		r.installs(0, api.StateRolledBack, api.ErrorHealth)
		require.Equal(t, want, r.shown().State)
	}
}
