package simulation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// withShops plays a story with a timer, the canary lab-1 and two shops, and then requires that no rule is broken.
func withShops(t *testing.T, play func(*story)) {
	t.Helper()
	tier.CI(t, "simulates a fleet for hours")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s := newStory(f)
		s.playAll("timer", "redflag settings set poll.idle=15m", "machines lab-1 ring=canary", "machines shop-1 shop-2")
		play(s)
		require.Empty(f.T, s.breaches())
	})
}

// requireVersions requires the versions of curl and sudo on machines.
func (s *story) requireVersions(curl, sudo string, machines ...string) {
	s.T.Helper()
	for _, name := range machines {
		have := s.Machine(name).Record().Packages
		require.Equal(s.T, []string{curl, sudo}, []string{have["curl"], have["sudo"]}, name)
	}
}

// The set is signed and downloaded before the exclusion.
func TestExclusionBindsASignedSetAndItsCatchUp(t *testing.T) {
	withShops(t, func(s *story) {
		t := s.T
		s.playAll("offer curl=2 sudo=2", `policy weekly "when=monday 00:00-01:00" "window=daily 03:00-09:00" fetch-ahead=true`, "at 02:10")
		s.playAll("redflag patches exclude curl --to site=shop --reason scale", "at 05:30")
		s.requireVersions("2", "2", "lab-1")
		s.requireVersions("1", "2", "shop-1", "shop-2")

		s.playAll("machines shop-3", "at 08:30", "redflag settings set events.security_after=1m", "wait 20m")
		s.requireVersions("1", "2", "shop-3")
		condition := s.conditionOf("shop-1")
		require.Equal(t, api.ConditionScheduled, condition.Code)
		require.Contains(t, condition.Cause, "missing for curl; an operator has excluded that")
		for _, e := range s.openEvents() {
			require.NotEqual(t, api.EventSecurityOverdue, e.Kind)
		}
	})
}

func TestExcludedVersionNamesTheCulpritAndItsFixPasses(t *testing.T) {
	withShops(t, func(s *story) {
		s.playAll("offer curl=2 crashes", "offer sudo=2", `policy daily "when=daily 00:00-01:00" wave=label:ring=canary soak=30m`, "at 02:10")
		s.requireVersions("1", "1", "shop-1")
		s.playAll("redflag rollout rollback LAST --rollout-id back", "redflag patches exclude curl=2 --to all --reason crashes", "at 06:30")
		s.requireVersions("1", "2", "lab-1", "shop-1", "shop-2")
		s.playAll("offer curl=3", "at 03:30")
		s.requireVersions("3", "2", "lab-1", "shop-1", "shop-2")
	})
}

func TestPersonObeysAnExclusionUntilItIsWithdrawn(t *testing.T) {
	withShops(t, func(s *story) {
		t := s.T
		s.playAll("offer curl=2 sudo=2", "redflag patches scan", "redflag patches exclude curl --to all --reason scale")
		require.Contains(t, must(s.play("approve 2035.1")), "left out by exclusion 1: curl 2 (scale)")
		s.timer.policy("rules", "when: daily")
		fix := must(s.play("redflag patches fix curl --yes --file " + s.timer.dir + " --keys " + s.Publisher.Dir))
		require.Regexp(t, `(?s)left out by exclusion 1.*no update of the fix can be installed`, fix)
		s.playAll("redflag rollout create 2035.1 --to all --rollout-id first", "wait 1h")
		s.requireVersions("1", "2", "lab-1", "shop-1")

		s.playAll("redflag patches exclude --withdraw 1", "approve 2035.2", "redflag rollout create 2035.2 --to all --rollout-id second", "wait 1h")
		s.requireVersions("2", "2", "lab-1", "shop-1")
	})
}
