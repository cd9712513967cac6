package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

func (s *story) conditionOf(machine string) api.Condition {
	return *get[api.Agent](&s.operator, "/v1/agents/"+machine).Condition
}

// awaitHour lets the time pass until the next full hour of a day.
func awaitHour(hour int) {
	now := time.Now().UTC()
	next := now.Truncate(simtest.Day).Add(time.Duration(hour) * time.Hour)
	if !next.After(now) {
		next = next.Add(simtest.Day)
	}
	time.Sleep(next.Sub(now))
}

// The machine in shop-1 is off each night. The one in kiosk-1 misses as many windows, but in one holiday.
func TestMachineThatIsAlwaysOffInItsWindow(t *testing.T) {
	tier.CI(t, "simulates a fleet for days")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := newStory(f)
		s.playAll("redflag settings set poll.idle=10m events.silent_after=200h", "machines shop-1 kiosk-1")
		f.Set("", api.SettingWindows, "daily 02:00-05:00")
		awaitHour(9)
		s.playAll("publish patches 2 openssl=2", "redflag rollout create 2 --to all --rollout-id set --wave 100%")
		for night := 1; night <= 3; night++ {
			awaitHour(18)
			require.Equal(t, api.ConditionScheduled, s.conditionOf("shop-1").Code, "before night %d", night)
			s.playAll("off shop-1")
			if night == 1 {
				s.playAll("off kiosk-1")
			}
			awaitHour(8)
			s.playAll("on shop-1")
		}
		s.playAll("on kiosk-1")
		awaitHour(9)
		require.Equal(t, api.ConditionScheduled, s.conditionOf("kiosk-1").Code)
		requireTold := func() {
			t.Helper()
			c := s.conditionOf("shop-1")
			require.Equal(t, api.ConditionOverdue, c.Code)
			require.Contains(t, c.Cause, "off during three of its maintenance windows")
			events := get[api.EventList](&s.operator, "/v1/events?state=unresolved").Items
			require.Len(t, events, 1)
			require.Equal(t, []string{"shop-1"}, events[0].Agents)
			require.Contains(t, events[0].Advice, "maintenance.windows=")
		}
		requireTold()

		s.playAll("off node")
		awaitHour(10) // the node forgets the last polls
		s.playAll("on node")
		awaitHour(11)
		requireTold()

		s.playAll("redflag rollout pause set", "wait 20m") // a second cause for which the rollout waits
		var subjects []string
		for _, e := range get[api.EventList](&s.operator, "/v1/events?state=unresolved").Items {
			subjects = append(subjects, e.Subject)
		}
		require.Contains(t, subjects, "set/missed_windows")
		s.playAll("redflag rollout resume set", "wait 20m")
		requireTold()

		f.Set("shop-1", api.SettingWindows, "daily 13:00-14:00")
		awaitHour(12)
		require.Equal(t, api.ConditionScheduled, s.conditionOf("shop-1").Code, "the advice has been followed")
		require.Empty(t, get[api.EventList](&s.operator, "/v1/events?state=unresolved").Items)
		awaitHour(15)
		require.Equal(t, "2", s.Machine("shop-1").Record().Packages["openssl"])
		require.Equal(t, api.ConditionUpToDate, s.conditionOf("shop-1").Code)
	})
}

// What becomes of a rollout says nothing about the machine that it has broken.
func TestMachineStaysBrokenUntilItIsRepaired(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := patchNight(f, "crashes", "--no-retry")
		s.playAll("wait 3h")
		require.Equal(t, api.RolloutHalted, get[api.Rollout](&s.operator, "/v1/rollouts/set").State)
		broken := s.conditionOf("depot-1")
		require.Equal(t, api.ConditionBroken, broken.Code, broken.Cause)

		s.playAll("redflag rollout resume set", "redflag rollout abort set", "wait 1h")
		require.Equal(t, broken, s.conditionOf("depot-1"))

		s.playAll("redflag rollout rollback set --rollout-id back")
		require.Equal(t, broken, s.conditionOf("depot-1"), "the rollback has not run yet")
		s.playAll("wait 3h")
		require.NotEqual(t, api.ConditionBroken, s.conditionOf("depot-1").Code)
	})
}
