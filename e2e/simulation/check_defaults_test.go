package simulation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// Each case lifts a part of the default plan behind the judge's back.
func TestJudgeNoticesALiftedDefault(t *testing.T) {
	tier.CI(t, "simulates a fleet for minutes")
	for _, c := range []struct {
		flag    string
		believe func(*order)
		breaks  rule
	}{
		{"--per-site 0", func(o *order) { o.half = true }, ruleHalf},
		{"--wave 100%", func(o *order) {
			o.waves, o.defaultWaves = []api.Wave{{Labels: map[string]string{"ring": "canary"}}}, true
		}, ruleWaves},
	} {
		t.Run(string(c.breaks), func(t *testing.T) {
			simtest.RunFleet(t, func(f *simtest.Fleet) {
				s := newStory(f)
				s.playAll("machines lab-1 ring=canary", "machines shop-1 shop-2 shop-3", "publish app 1",
					"redflag rollout create app@1 --to all --rollout-id v1 "+c.flag, "wait 20m")
				require.Empty(f.T, s.breaches())
				c.believe(s.orderOf("v1"))
				require.NotNil(f.T, firstOf(s.breaches(), func(b breach) bool { return b.rule == c.breaks }))
			})
		})
	}
}
