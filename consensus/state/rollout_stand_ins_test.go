package state

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// proving is a fleet whose agent 0 is the canary, with sets of the packages a to e.
type proving struct {
	*rig
	lacks []string // by agent, one letter for each package
	sets  int64
}

const provingPackages = "abcde"

func ringWaves(rings ...string) (all []api.Wave) {
	for _, ring := range rings {
		all = append(all, api.Wave{Labels: map[string]string{"ring": ring}})
	}
	return all
}

func (r *rig) inRing(ring string, agents ...int) {
	r.Helper()
	for _, i := range agents {
		r.must(LabelAgent{AgentID: agentName(i), Set: map[string]string{"ring": ring}})
	}
}

// newProving returns machines that lack some packages. One with "?" has no scan.
func newProving(t *testing.T, lacks ...string) *proving {
	t.Helper()
	f := &proving{rig: held(t, len(lacks)), lacks: lacks}
	f.inRing("canary", 0)
	for i, names := range lacks {
		scan := says("scan", "", api.StateSucceeded)
		scan.Inventory = &api.Inventory{At: epoch, Manager: "apt", Pending: len(names)}
		for _, name := range names {
			scan.Inventory.Updates = append(scan.Inventory.Updates, api.PackageUpdate{Name: string(name), Installed: "1", Candidate: "2"})
		}
		if names != "?" {
			f.must(report(agentName(i), scan))
		}
	}
	return f
}

// rollsOut publishes a set that passes all blocks, and rolls it out under its name.
func (f *proving) rollsOut(id, policy string, plan api.Plan) {
	f.Helper()
	set := api.PatchSet{Policy: policy}
	for _, name := range provingPackages {
		set.Packages = append(set.Packages, api.PatchPackage{Name: string(name), Version: "2"})
	}
	payload, err := set.Encode()
	require.NoError(f, err)
	f.sets++
	published := artifact(api.PatchesArtifact, id, 2+f.sets)
	published.Artifact.SHA256 = hexDigest(string(payload))
	described, err := NewDescribeSet(id, payload)
	require.NoError(f, err)
	create := version(id, id)
	create.Artifact = api.PatchesArtifact
	plan.Waves = append(ringWaves("canary"), plan.Waves...)
	f.must(published, described, planned(create, plan))
}

// patchResultOf returns what agent i reports when it has installed what it lacks.
func (f *proving) resultOf(i int) *api.PatchResult {
	result := &api.PatchResult{Installed: len(f.lacks[i]), Tried: new(f.lacks[i] != ""), Versions: &api.PatchVersions{}}
	for _, name := range f.lacks[i] {
		result.Versions.Changed.Add(strings.IndexRune(provingPackages, name))
	}
	return result
}

func (f *proving) succeeds(id string, i int, result *api.PatchResult) {
	f.Helper()
	said := says("end", api.CommandID(id, agentName(i)), api.StateSucceeded)
	said.Log = &api.ExecutionLog{Patches: result}
	sent := lease(agentName(i), said.CommandID)
	sent.Site = "berlin"
	f.must(sent, report(agentName(i), said))
	f.reopened()
}

func (f *proving) installs(i int) { f.Helper(); f.succeeds("r1", i, f.resultOf(i)) }

func (f *proving) next(agents ...int) { f.Helper(); require.Equal(f, agents, f.due(len(f.lacks))) }

func TestStandInsProveWhatTheCanaryLacks(t *testing.T) {
	f := newProving(t, "a", "ab", "abc", "d", "a")
	f.rollsOut("r1", "monthly", api.Plan{Soak: api.Duration(time.Hour)})
	for _, i := range []int{0, 2, 3} {
		f.next(i)
		f.installs(i)
		f.wait(time.Hour)
		f.next()
		f.must(EndSoak{AgentID: agentName(i), CommandID: "r1:" + agentName(i)})
	}
	f.next(1, 4)
	got, _ := f.Rollout("r1")
	require.Equal(t, []string{agentName(2), agentName(3)}, got.StandIns)
}

func TestThreeStandInsAtMost(t *testing.T) {
	f := newProving(t, "a", "b", "c", "d", "e", "a")
	f.rollsOut("r1", "monthly", api.Plan{})
	for range 1 + maxStandIns {
		require.Len(t, f.due(6), 1)
		f.installs(f.due(6)[0])
	}
	require.Len(t, f.due(6), 2)
}

func TestCanaryThatLacksEveryPackage(t *testing.T) {
	for name, c := range map[string]struct {
		policy string
		lacks  []string
		next   []int
	}{
		"a policy takes a stand-in":      {"monthly", []string{"", "", "a", "?"}, []int{2}},
		"no scan may hide a package":     {"monthly", []string{"", "", "?"}, []int{2}},
		"nobody lacks anything":          {"monthly", []string{"", "", ""}, []int{1, 2}},
		"a person's rollout still halts": {"", []string{"", "", "a"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := newProving(t, c.lacks...)
			f.rollsOut("r1", c.policy, api.Plan{})
			f.installs(0)
			f.next(c.next...)
			require.Equal(t, c.policy == "", f.rolloutState("r1") == api.RolloutHalted)
		})
	}
}

func TestStandInComesFromTheNextNamedWave(t *testing.T) {
	f := newProving(t, "", "a", "a", "a", "a", "a")
	f.inRing("early", 3, 4)
	f.rollsOut("r1", "monthly", api.Plan{Waves: ringWaves("early")})
	f.installs(0)
	for range 2 {
		require.Contains(t, [][]int{{3}, {4}}, f.due(6))
		f.installs(f.due(6)[0])
	}
	f.next(1, 2, 5)
}

func TestCanaryThatIsOffGetsAStandInAfterThreeDays(t *testing.T) {
	f := newProving(t, "a", "ab", "a", "")
	f.rollsOut("r1", "monthly", api.Plan{})
	f.after(0, 4, 0)
	require.Empty(t, f.after(canaryPatience-time.Minute, 4, 0).StandIns)
	f.after(time.Minute, 4, 0)
	f.next(0, 1)
	f.after(time.Minute, 4, 0, 1)
	f.next(0, 2) // if the first stand-in returns, it waits for the second
}

func TestWaveWaitsIfAllThatLackTheSetAreOff(t *testing.T) {
	f := newProving(t, "", "ab", "a", "")
	f.rollsOut("r1", "monthly", api.Plan{})
	f.installs(0)
	require.Equal(t, 1, f.after(time.Hour, 4, 1, 2).Wave)
	f.after(time.Hour, 4, 1)
	f.next(2)
}

func TestSilentCanaryGetsNoStandIn(t *testing.T) {
	f := newProving(t, "a", "a", "a")
	f.rollsOut("r1", "monthly", api.Plan{})
	require.True(t, f.asks(0, f.downloads(0)))
	for _, d := range []time.Duration{0, lostAfter, 2 * canaryPatience} {
		require.Empty(t, f.after(d, 3, 0).StandIns)
	}
	require.Equal(t, api.RolloutHalted, f.rolloutState("r1"))
}

func TestFailedStandInHaltsWhateverTheThresholds(t *testing.T) {
	f := newProving(t, "a", "b", "b")
	f.rollsOut("r1", "monthly", api.Plan{SuccessPercent: 50, MaxFailurePercent: 50})
	f.installs(0)
	f.finishes("r1", f.due(3)[0], api.StateFailed, api.ErrorHealth)
	require.Equal(t, api.RolloutHalted, f.rolloutState("r1"))
}

func TestUnhealthyMachineProvesNothingAndStaysDown(t *testing.T) {
	for _, agent := range []string{"unhealthy", "recovered", "of 1.0.0", "of 1.0.0, after a resume"} {
		t.Run(agent, func(t *testing.T) {
			f := newProving(t, "a", "a")
			f.rollsOut("r1", "", api.Plan{PerSite: 1, Soak: api.Duration(time.Hour)})
			f.installs(0)
			f.must(EndSoak{AgentID: agentName(0), CommandID: "r1:" + agentName(0), Problem: "till.service has failed"})
			result := f.resultOf(0)
			if agent == "unhealthy" {
				result.Unhealthy = "till.service"
			}
			if strings.Contains(agent, "1.0.0") {
				result.Versions = nil
			}
			if strings.Contains(agent, "resume") {
				f.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
			}
			f.rollsOut("r2", "", api.Plan{PerSite: 1})
			f.succeeds("r2", 0, result)

			unhealthy := slices.Contains([]string{"unhealthy", "of 1.0.0"}, agent)
			got, _ := f.Rollout("r2")
			require.Equal(t, unhealthy, got.Cause == api.RolloutUnproved)
			f.must(ChangeRollout{ID: "r2", Action: api.RolloutResume})
			require.Equal(t, unhealthy, f.noTurn("r2:"+agentName(1)) != "")
		})
	}
}

func TestChoiceOfAStandInReadsNoScan(t *testing.T) {
	f := newProving(t, "", "ab", "", "ab", "c", "?")
	f.rollsOut("r1", "monthly", api.Plan{})
	x := f.Machine.index
	withoutStore := &tx{machine: f.Machine} // a read panics
	var lacks []int
	for _, l := range withoutStore.standInCandidates(x.byID["r1"], x.sets["r1"].unprovedVersions(nil), true) {
		lacks = append(lacks, l.lacks)
	}
	require.Equal(t, []int{2, 2, 1, 0}, lacks)
}
