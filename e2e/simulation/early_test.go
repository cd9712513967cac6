package simulation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const earlySet = "2035-01-01-monthly"

// patchesEarly lets a policy like that of the setup approve curl 2 early on Monday. The canary may install at any time, and
// the other machines between 05:00 and 06:00.
func (s *story) patchesEarly(keys string) {
	s.playAll(`redflag settings set "maintenance.windows=daily 05:00-06:00"`,
		`redflag settings set "maintenance.windows=daily 00:00-24:00" --label ring=canary`,
		"offer curl=2", `policy monthly "when=monday 00:00-02:00" wave=label:ring=canary download-early=true `+keys)
}

// requireCommand requires the state and the phase of a machine's command, and why it waits.
func (s *story) requireCommand(machine string, state api.State, phase api.Phase, why api.WaitCode) {
	s.T.Helper()
	c := get[api.Command](&s.operator, "/v1/commands/"+earlySet+":"+machine)
	require.NotNil(s.T, c.Wait, "%+v", c)
	require.Equal(s.T, []any{state, phase, why}, []any{c.State, c.Phase, c.Wait.Code}, machine)
}

func TestEarlyDownloadInstallsOnlyWithANodeInItsWindow(t *testing.T) {
	withShops(t, func(s *story) {
		t := s.T
		s.playAll("machines ferry-1", "redflag settings set --label site=ferry site.monthly_limit=1GB")
		s.patchesEarly("soak=1h timeout=1h")
		s.playAll("at 01:00")
		s.requireVersions("2", "1", "lab-1")
		s.requireCommand("ferry-1", api.StatePending, "", "wave")

		s.playAll("at 03:00", "cut shop-2", "at 04:50")
		s.requireVersions("1", "1", "shop-1", "shop-2", "ferry-1")
		s.requireCommand("shop-1", api.StateRunning, api.PhaseWaiting, "window")
		s.requireCommand("ferry-1", api.StateRunning, api.PhaseWaiting, "window")
		r := get[api.Rollout](&s.operator, "/v1/rollouts/"+earlySet)
		require.Equal(t, []int{3, 1, 0, 0}, []int{r.Ready, r.Offline, r.Lost, r.Failures()})
		require.Equal(t, api.ConditionScheduled, s.conditionOf("shop-1").Code)
		require.Regexp(t, "(?s)ready to change: 3 of 4.*maintenance window.*not before Mon 2035-01-01 05:00", must(s.play("redflag rollout show LAST")))

		s.playAll("at 06:30")
		s.requireVersions("2", "1", "shop-1", "ferry-1")
		s.playAll("connect shop-2", "at 07:30")
		s.requireVersions("1", "1", "shop-2")
		s.playAll(`redflag settings set "maintenance.windows=daily 08:00-09:00"`, "at 08:30")
		s.requireVersions("2", "1", "shop-2")
		require.Zero(t, new(get[api.Rollout](&s.operator, "/v1/rollouts/"+earlySet)).Failures())
	})
}

// The machine shop-2 is offline from before the stop until its window is open.
func TestEarlyDownloadOfAStoppedRolloutIsNotInstalled(t *testing.T) {
	for _, stop := range []string{"pause", "abort"} {
		t.Run(stop, func(t *testing.T) {
			withShops(t, func(s *story) {
				s.patchesEarly("soak=30m")
				s.playAll("at 04:00")
				s.requireCommand("shop-2", api.StateRunning, api.PhaseWaiting, "window")
				s.playAll("cut shop-2", "redflag rollout "+stop+" LAST", "at 05:10", "restart shop-2", "at 05:20", "connect shop-2", "at 06:00")
				s.requireVersions("1", "1", "shop-1", "shop-2")
			})
		})
	}
}

// The window opens in time when the machines download, and then moves behind the expiry.
func TestEarlyDownloadOfAnExpiredRolloutIsNotInstalled(t *testing.T) {
	withShops(t, func(s *story) {
		s.patchesEarly("soak=30m expires=6h")
		s.playAll("at 03:00")
		s.requireCommand("shop-2", api.StateRunning, api.PhaseWaiting, "window")
		s.playAll(`redflag settings set "maintenance.windows=daily 07:00-08:00"`, "at 07:30")
		c := get[api.Command](&s.operator, "/v1/commands/"+earlySet+":shop-2")
		require.Equal(s.T, api.StateTimedOut, c.State)
	})
}

func TestMachineDownloadsEarlyOnlyIfItsWindowOpensBeforeTheExpiry(t *testing.T) {
	withShops(t, func(s *story) {
		s.patchesEarly("soak=30m expires=4h")
		s.playAll("at 03:00")
		s.requireCommand("shop-2", api.StatePending, "", "never")
		s.playAll(`redflag settings set "maintenance.windows=daily 03:45-04:45"`, "at 03:30")
		s.requireCommand("shop-2", api.StateRunning, api.PhaseWaiting, "window")
	})
}

// Here the canaries have a window too.
func TestMeteredCanaryDoesNotDownloadEarly(t *testing.T) {
	withShops(t, func(s *story) {
		s.playAll("machines ferry-1 ring=canary", "redflag settings set --label site=ferry site.monthly_limit=1GB")
		s.patchesEarly(`"window=daily 05:00-06:00"`)
		s.playAll("at 03:00")
		s.requireCommand("lab-1", api.StateRunning, api.PhaseWaiting, "rollout_window")
		s.requireCommand("ferry-1", api.StatePending, "", "rollout_window")
	})
}
