package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// Two machines return with old agents, after their scans have shown that they lack nothing.
func TestOldAgentsWaitForTheirUpdateUnderOneEvent(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := newStory(f)
		s.playAll("redflag settings set poll.idle=10m health.queue.max_pending=30m", "machines lab-1 shop-1 kiosk-1", "wait 30m", "off shop-1 kiosk-1")
		old := map[string]int{"shop-1": protocol.First, "kiosk-1": protocol.AllCommands - 1}
		pollFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Minute) {
				for name, number := range old {
					require.Empty(t, s.Machine(name).Poll(api.PollRequest{Protocol: number, Activity: api.ActivityIdle}).Commands)
				}
			}
		}
		leading := func() []api.FleetEvent {
			return slices.DeleteFunc(s.openEvents(), func(e api.FleetEvent) bool { return e.Secondary })
		}
		pollFor(20 * time.Minute)
		s.playAll("publish patches 2 curl=2")
		require.Contains(t, must(s.play("redflag rollout create 2 --to all --rollout-id set")), "the agent is too old on")
		pollFor(90 * time.Minute)

		s.requireVersions("2", "1", "lab-1")
		for name := range old {
			wait := get[api.Command](&s.operator, "/v1/commands/set:"+name).Wait
			require.Equal(t, waits.For(waits.Unsupported), *wait)
			condition := s.conditionOf(name)
			require.Equal(t, api.ConditionUnknown, condition.Code)
			require.Contains(t, condition.Next, "redflag agents update")
		}
		events := leading()
		require.Len(t, events, 1)
		require.Equal(t, api.EventAgentsOutdated, events[0].Kind)
		require.Equal(t, []string{"kiosk-1", "shop-1"}, events[0].Agents)
		require.Contains(t, events[0].Advice, "redflag agents update")

		delete(old, "shop-1")
		s.playAll("on shop-1")
		pollFor(30 * time.Minute)
		s.requireVersions("2", "1", "shop-1")
		require.Equal(t, []string{"kiosk-1"}, leading()[0].Agents)

		s.playAll("on kiosk-1", "wait 1h")
		s.requireVersions("2", "1", "kiosk-1")
		require.Empty(t, s.openEvents())
	})
}

func TestRollbackNamesAgentsThatCannotGoBackAtOnce(t *testing.T) {
	tier.CI(t, "simulates a fleet for an hour")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := newStory(f)
		s.playAll("machines shop-1 shop-2", "publish app 1", "redflag rollout create app@1 --to all --rollout-id v1", "wait 20m",
			"publish app 2", "redflag rollout create app@2 --to all --rollout-id v2", "wait 20m",
			`redflag settings set "maintenance.windows=sat 02:00-05:00"`, "wait 20m", "off shop-1")
		has := []api.Installed{{Name: "app", Version: "2", Previous: "1", SHA256: "ab"}}
		s.Machine("shop-1").Poll(api.PollRequest{Protocol: protocol.AtOnce - 1, Activity: api.ActivityIdle, Installed: has})
		require.Contains(t, must(s.play("redflag rollout rollback v2 --rollout-id back --now")), "too old to go back at once on 1 machine (shop-1)")
	})
}
