package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

func (s *story) playAll(steps ...string) {
	s.T.Helper()
	for _, step := range steps {
		output, err := s.play(step)
		require.NoError(s.T, err, step)
		require.NotContains(s.T, output, simtest.FailureMark, step)
	}
}

// patchNight rolls out a set that asks for a reboot. The canary is depot-1.
func patchNight(f *simtest.Fleet, fault, flags string) *story {
	s := newStory(f)
	s.playAll(
		"redflag settings set poll.idle=10m",
		"machines depot-1 ring=canary",
		"machines shop-1 shop-2 kiosk-1",
		"publish patches 2 openssl=2 reboot=yes "+fault,
		"redflag rollout create 2 --to all --rollout-id set --wave label:ring=canary --soak 30m "+flags,
	)
	return s
}

// awaitChange waits until the machines have begun more than n changes.
func (s *story) awaitChange(n int, machines ...string) {
	s.T.Helper()
	begun := func(name string) bool { return len(s.Machine(name).Record().Changes) > n }
	for end := time.Now().Add(2 * simtest.Day); !slices.ContainsFunc(machines, begun); time.Sleep(10 * time.Second) {
		require.True(s.T, time.Now().Before(end), "no change has begun on %v", machines)
	}
}

// requirePatched requires that the rollout has succeeded without a halt, and returns how many changes were undone.
func (s *story) requirePatched() (undone int) {
	s.T.Helper()
	s.playAll("settle")
	require.Empty(s.T, s.breaches())
	require.Empty(s.T, s.orderOf("set").stops)
	require.Equal(s.T, len(s.Machines), get[api.Rollout](&s.operator, "/v1/rollouts/set").Counts[api.StateSucceeded])
	for _, m := range s.Machines {
		r := m.Record()
		require.Equal(s.T, "2", r.Packages["openssl"], m.Name)
		require.Len(s.T, r.Starts, 2*len(r.Changes), "%s reboots for each change and each rollback", m.Name)
		undone += len(r.Changes) - 1
	}
	return undone
}

func TestOutageInAGoodRollout(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	for _, c := range []struct {
		begins, ends, machines, flags string
		after                         time.Duration // the first of the machines has begun
		undoes, long                  bool
	}{
		{begins: "off node", ends: "on node", machines: "shop-1 shop-2"},
		{begins: "cut shop-1 shop-2", ends: "connect shop-1 shop-2", machines: "shop-1 shop-2"},
		{begins: "unplug depot-1", ends: "connect depot-1", machines: "depot-1", undoes: true},
		{begins: "off node", ends: "on node", machines: "depot-1", after: simtest.InstallTime, long: true},
		{begins: "off node", ends: "on node", machines: "depot-1", after: 10 * time.Minute, long: true},
		{begins: "cut depot-1", ends: "connect depot-1", machines: "depot-1", after: 10 * time.Minute, long: true},
		{begins: "cut shop-1 shop-2", ends: "connect shop-1 shop-2", machines: "shop-1 shop-2", flags: "--per-site 1", long: true},
		{begins: "unplug shop-1 shop-2", ends: "connect shop-1 shop-2", machines: "shop-1 shop-2", flags: "--per-site 1 --window 00:00-03:00", undoes: true, long: true},
		{begins: "cut depot-1 shop-1 shop-2 kiosk-1", ends: "connect depot-1 shop-1 shop-2 kiosk-1", machines: "shop-1 shop-2", long: true},
	} {
		t.Run(fmt.Sprint(c.begins, " after ", c.after, " ", c.flags), func(t *testing.T) {
			if c.long {
				tier.Release(t, "varies the moment and the plan of the others")
			}
			simtest.RunFleet(t, func(f *simtest.Fleet) {
				s := patchNight(f, "", c.flags)
				s.awaitChange(0, words(c.machines)...)
				time.Sleep(c.after)
				s.playAll(c.begins, "wait 6h", c.ends)
				require.Equal(f.T, c.undoes, s.requirePatched() > 0, "whether a machine has rolled back")
			})
		})
	}
}

// besideASpare begins to patch shop-1. Its neighbour polls so rarely that it counts as online for hours after its last poll.
func besideASpare(f *simtest.Fleet, fault string) *story {
	s := newStory(f)
	s.playAll(
		"redflag settings set poll.idle=5m",
		"redflag settings set poll.idle=1h --label role=spare",
		"machines shop-1 ring=canary",
		"machines shop-2 role=spare",
		"machines kiosk-1",
		"publish patches 2 openssl=2 reboot=yes "+fault,
		"redflag rollout create 2 --to all --rollout-id set --wave label:ring=canary",
	)
	s.awaitChange(0, "shop-1")
	return s
}

func TestOutageBesideANeighbourThatRarelyPolls(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	for _, length := range []string{"80m", "6h"} {
		t.Run(length, func(t *testing.T) {
			simtest.RunFleet(t, func(f *simtest.Fleet) {
				s := besideASpare(f, "")
				s.playAll("cut shop-1 shop-2", "wait "+length, "connect shop-1 shop-2")
				require.Zero(f.T, s.requirePatched())
			})
		})
	}
}

func TestLossBesideANeighbourThatRarelyPolls(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := besideASpare(f, "kills on=shop-1")
		s.playAll("wait 3h")
		require.Equal(f.T, api.RolloutHalted, get[api.Rollout](&s.operator, "/v1/rollouts/set").State)
	})
}

func TestLinkThatFailsAtEachTry(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := patchNight(f, "", "")
		for try := range 2 {
			s.awaitChange(try, "depot-1")
			s.playAll("unplug depot-1", "wait 2h", "connect depot-1")
		}
		require.Equal(f.T, 1, s.requirePatched())
	})
}

func TestSetThatCutsTheNetwork(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	t.Run("after its reboot", func(t *testing.T) { cutTheNetwork(t, "") })
	t.Run("while its reboot waits", func(t *testing.T) { cutTheNetwork(t, "--window 01:00-01:02 --fetch-ahead") })
}

func cutTheNetwork(t *testing.T, flags string) {
	t.Helper()
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := patchNight(f, "isolates", flags)
		s.playAll("wait 2h")
		canary := get[api.Command](&s.operator, "/v1/commands/set:depot-1")
		require.Equal(f.T, api.StateRolledBack, canary.State)
		require.Contains(f.T, canary.Failure.Message, "its route through eth0 is gone")
		require.Equal(f.T, "depot-1: patches 2 (without success)\n", must(s.play("changes")))
		require.Equal(f.T, "4 of 4: nothing\n", must(s.play("look count")))
		require.Empty(f.T, s.breaches())
	})
}

func TestSilenceThatIsNoOutage(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	for name, c := range map[string]struct{ kills, wait string }{
		"a neighbour is heard":  {"shop-1", "2h"},
		"two sites are silent":  {"shop-1,shop-2,kiosk-1", "2h"},
		"the site stays silent": {"depot-1", "14h"},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.RunFleet(t, func(f *simtest.Fleet) {
				s := patchNight(f, "kills on="+c.kills, "")
				s.playAll("wait " + c.wait)
				require.Equal(f.T, api.RolloutHalted, get[api.Rollout](&s.operator, "/v1/rollouts/set").State)
			})
		})
	}
}

func TestOutageWaitIsASetting(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := patchNight(f, "kills on=depot-1", "")
		s.playAll("redflag settings set rollout.outage_wait=3h", "wait 2h")
		require.Equal(f.T, api.RolloutRunning, get[api.Rollout](&s.operator, "/v1/rollouts/set").State)
		s.playAll("wait 3h")
		require.Equal(f.T, api.RolloutHalted, get[api.Rollout](&s.operator, "/v1/rollouts/set").State)
	})
}
