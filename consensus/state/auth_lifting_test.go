package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOnlyAnAdminLiftsTheWindows(t *testing.T) {
	g := govern(t)
	kiosks := api.Selector{Labels: map[string]string{"role": "kiosk"}}
	now := api.Plan{IgnoreWindows: true}
	create := func(by api.OperatorKey, id string, plan api.Plan) error {
		ask := api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: kiosks, Plan: plan}
		e, err := NewRollout(ask, nil)
		require.NoError(t, err)
		e.CreatedBy = by.Operator
		return g.proposes(g.request(by, "POST", "/v1/rollouts", ask), e)
	}
	olga := g.operator("olga", api.OperatorRuns, nil)

	require.ErrorContains(t, create(olga, "refused", now), "needs the role admin")
	require.NoError(t, create(olga, "patient", api.Plan{}))
	require.NoError(t, create(g.operator("sam", api.OperatorAdmin, &kiosks), "in-scope", now))
	require.NoError(t, create(g.founder, "now", now))

	_, plan, _ := g.PlanOf("now")
	shown, _ := g.Rollout("now")
	held := api.Command{RolloutID: "now"}
	g.AddCommandTerms(&held, Site{})
	for _, until := range []time.Time{plan.IgnoreWindowsUntil, shown.Plan.IgnoreWindowsUntil, held.Terms.IgnoreWindowsUntil} {
		require.Equal(t, shown.CreatedAt.Add(24*time.Hour), until)
	}

	ask := api.RetryRequest{ID: "again"}
	of := api.Rollout{ID: "now", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Plan: now}
	retry := NewCommandRetry(ask, of, "now:a1")
	retry.CreatedBy = "olga"
	require.ErrorContains(t, g.proposes(g.request(olga, "POST", "/v1/commands/now:a1/retry", ask), retry), "needs the role admin")

	require.False(t, planForLateAgents(now).IgnoreWindows, "machines that come later keep their windows")
}
