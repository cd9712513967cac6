package state

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/failures"
)

// foretellStayingUp gives some machines a scan which says that they would not reboot.
func (f *proving) foretellStayingUp(agents ...int) {
	f.Helper()
	for _, i := range agents {
		scan := says("rescan", "", api.StateSucceeded)
		scan.Inventory, _ = f.Inventory(agentName(i))
		scan.Inventory.StaysUp = true
		f.must(report(agentName(i), scan))
	}
}

// staysUp lets a machine install the set without booting its kernel.
func (f *proving) staysUp(i int) {
	f.Helper()
	result := f.resultOf(i)
	result.Tried = new(false)
	f.succeeds("r1", i, result)
}

func TestFleetThatDefersAKernelGoesOnAfterItsCanary(t *testing.T) {
	f := newProving(t, "a", "a", "ab", "a", "a")
	f.foretellStayingUp(0, 1, 2, 3, 4)
	f.rollsOut("r1", "monthly", api.Plan{})
	f.staysUp(0)
	f.next(2) // only it can test the package b
	f.staysUp(2)
	f.next(1, 3, 4)
}

func TestMachineThatBootsTheKernelGoesFirstAndAlone(t *testing.T) {
	f := newProving(t, "a", "ab", "ab", "ab", "ab", "a", "a")
	f.foretellStayingUp(0, 1, 2, 3, 4)
	f.rollsOut("r1", "monthly", api.Plan{})
	f.staysUp(0)
	require.Contains(t, [][]int{{5}, {6}}, f.due(7))
}

func TestKernelThatTheCanaryLacksGoesToAMachineThatBootsIt(t *testing.T) {
	f := newProving(t, "a", "bc", "bc", "bc", "bc", "b", "b")
	f.foretellStayingUp(1, 2, 3, 4)
	f.rollsOut("r1", "monthly", api.Plan{})
	f.installs(0)
	f.staysUp(f.due(7)[0])
	require.Contains(t, [][]int{{5}, {6}}, f.due(7))
}

func TestSearchForAMachineThatRebootsEnds(t *testing.T) {
	const n = 1 + maxRebootSeekers + 2
	f := newProving(t, slices.Repeat([]string{"a"}, n)...)
	f.rollsOut("r1", "monthly", api.Plan{})
	for range 1 + maxRebootSeekers {
		require.Len(t, f.due(n), 1)
		f.staysUp(f.due(n)[0])
	}
	require.Len(t, f.due(n), 2)
}

// endsReboot lets a machine reboot, or defer that.
func (r *rig) endsReboot(i int, defers bool) {
	r.Helper()
	id := api.CommandID("r1", agentName(i))
	said := says("end", id, api.StateSucceeded)
	if defers {
		said.State = api.StateFailed
		said.Failure = &api.Failure{Class: api.ErrorRefused, Message: failures.RebootDeferred + "a disk asks for a passphrase"}
	}
	r.must(lease(agentName(i), id), report(agentName(i), said))
	r.reopened()
}

func TestCanariesThatDeferARebootGetAStandIn(t *testing.T) {
	for name, waves := range map[string][]api.Wave{"the default plan": nil, "a named label": ringWaves("canary")} {
		start := func(t *testing.T) *proving {
			t.Helper()
			f := newProving(t, "", "", "", "", "")
			f.inRing("canary", 1)
			f.foretellStayingUp(0, 1, 2, 4)
			plan := &api.Plan{Waves: waves, NoSiteLimit: true, NoSoak: true}
			f.must(CreateRollout{ID: "r1", Kind: api.KindReboot, Selector: api.Selector{All: true}, Plan: plan}.WithDefaults(Level))
			f.endsReboot(0, true)
			f.endsReboot(1, true)
			f.next(3)
			return f
		}
		t.Run(name+", which reboots", func(t *testing.T) {
			f := start(t)
			f.endsReboot(3, false)
			f.next(2, 4)
		})
		t.Run(name+", and all stay up", func(t *testing.T) {
			f := start(t)
			for range 3 {
				require.Len(t, f.due(5), 1)
				f.endsReboot(f.due(5)[0], true)
			}
			require.Equal(t, api.RolloutDone, f.shown().State)
			require.Empty(t, f.shown().Reason)
		})
		t.Run(name+", which goes offline", func(t *testing.T) {
			f := start(t)
			require.Len(t, f.after(0, 5, 3).StandIns, 2)
		})
	}
}
