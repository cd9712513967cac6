package state

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Existing logs contain entries at each limit, so package api must keep accepting them. Every version
// refuses an entry that exceeds a limit.
func TestLimits(t *testing.T) {
	rollout := func(change func(r *api.CreateRolloutRequest)) error {
		r := &api.CreateRolloutRequest{ID: "r", Kind: api.KindScan, Selector: api.Selector{All: true}}
		change(r)
		return checkRollout(r)
	}
	token := func(seats int, ttl time.Duration) error {
		return checkToken(&api.CreateTokenRequest{Kind: api.TokenAgent, Seats: seats, TTL: api.Duration(ttl)})
	}
	labels := func(n int) map[string]string {
		out := map[string]string{}
		for i := range n {
			out["k"+strings.Repeat("x", i)] = "v"
		}
		return out
	}
	waves := func(n int) []api.Wave {
		out := make([]api.Wave, n)
		for i := range out {
			out[i].Agents = i + 1
		}
		return out
	}
	for name, check := range map[string]func(extra int) error{
		"id":     func(extra int) error { return checkID("x", strings.Repeat("x", maxID+extra)) },
		"labels": func(extra int) error { return checkLabels(labels(maxLabels + extra)) },
		"label":  func(extra int) error { return checkLabels(map[string]string{"k": strings.Repeat("x", maxID+extra)}) },
		"seats":  func(extra int) error { return token(maxTokenUses+extra, time.Hour) },
		"life":   func(extra int) error { return token(1, maxTokenLife+time.Duration(extra)) },
		"waves": func(extra int) error {
			return rollout(func(r *api.CreateRolloutRequest) { r.Plan.Waves = waves(maxWaves + extra) })
		},
		"expiry": func(extra int) error {
			return rollout(func(r *api.CreateRolloutRequest) { r.Plan.Expiry = api.Duration(maxExpiry + time.Duration(extra)) })
		},
		"timeout": func(extra int) error {
			return rollout(func(r *api.CreateRolloutRequest) { r.Plan.Timeout = api.Duration(maxTimeout + time.Duration(extra)) })
		},
	} {
		require.NoError(t, check(0), "%s: package api refuses what logs contain", name)
		require.Error(t, check(1), name)
	}
	require.GreaterOrEqual(t, maxDeltas, api.MaxDeltas)
	require.GreaterOrEqual(t, maxUpdates, api.MaxUpdates)
	require.GreaterOrEqual(t, maxSettingValue, api.MaxSettingValue)
}
