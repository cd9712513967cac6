package node

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestPriceOfARollout(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	other := r.join("n2", nonVoter)
	a := r.published("app", "2", make([]byte, 2_400_000))
	r.member("ship").poll(api.PollRequest{Activity: api.ActivityIdle, Link: &api.Link{}})
	other.member("shop").poll(api.PollRequest{Activity: api.ActivityIdle, Link: &api.Link{}, Installed: []api.Installed{{Name: "app", Version: "2", SHA256: a.SHA256}}})
	var warnings []string
	r.operator.OnWarning = func(text string) { warnings = append(warnings, text) }
	days := func(id, agent string, plan api.Plan) int {
		var created api.Rollout
		r.do("/v1/rollouts", api.CreateRolloutRequest{
			ID: id, Kind: api.KindInstall, Artifact: "app", Version: "2", Selector: api.Selector{Agents: []string{agent}}, Plan: plan,
		}, &created)
		return int(created.ExpiresAt.Sub(created.CreatedAt).Hours() / 24)
	}
	require.Equal(t, 14, days("before", "ship", api.Plan{}))
	_, err := r.patch(api.SettingsChange{Values: map[api.SettingKey]string{api.SettingSiteMonthlyLimit: "2MB"}, Layer: layer(t, "agent:ship")})
	require.NoError(t, err)

	var estimate api.Price
	viewer := r.as(api.OperatorViewer, "viewer", nil)
	ask := func(query string) error {
		return viewer.Do(t.Context(), http.MethodGet, "/v1/price?"+query, nil, &estimate)
	}
	require.True(t, eventually(func() bool { // the other node knows that the shop has the version
		return ask("artifact=app&version=2") == nil && len(estimate.Sites) == 2 && estimate.Bytes == 2_600_000 && estimate.Sites[0].Allowance == "never"
	}), "%+v", &estimate)
	require.Equal(t, api.CodeNotFound, api.CodeOf(ask("artifact=app&version=3")))
	for _, query := range []string{"", "kind=scan&select=agent:none", "kind=scan&urgent=maybe", "kind=1", "proposal=" + a.SHA256 + "-1"} {
		require.Equal(t, api.CodeInvalid, api.CodeOf(ask(query)), query)
	}

	require.Equal(t, 14, days("unlimited", "shop", api.Plan{}))
	const dataCap = "data cap"
	require.NotContains(t, strings.Join(warnings, "\n"), dataCap)
	require.Equal(t, 45, days("limited", "ship", api.Plan{}))
	require.Regexp(t, "can never download this.*"+dataCap, strings.Join(warnings, "\n"))
	require.Equal(t, 1, days("chosen", "ship", api.Plan{Expiry: api.Duration(24 * time.Hour)}))
	require.Equal(t, 14, days("before", "ship", api.Plan{}), "a repeated request has no effect")
}

// A dry run, a new rollout and a rollback get the same warnings and refusals.
func TestWhatCannotWorkIsNamed(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	r.publish("1.0.0", 1000)
	r.publish("2.0.0", 1000)
	r.member("till")
	r.member("office")
	r.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: "r2", Kind: api.KindInstall, Artifact: "app", Version: "2.0.0", Selector: api.Selector{Agents: []string{"till"}},
	}, nil)
	var estimate api.Price
	dryRun := func(plan string) error {
		return r.operator.Do(t.Context(), http.MethodGet, "/v1/price?artifact=app&version=1.0.0&plan="+url.QueryEscape(plan), nil, &estimate)
	}
	for _, plan := range []string{`{"per_label":{"pair":1}}`, `{"waves":[{"labels":{"a":"b"}}]}`, `{"region_order":["mars"]}`, `{"per_site":-1}`, `{"x":1}`, ""} {
		require.Equal(t, api.CodeInvalid, api.CodeOf(dryRun(plan)), plan)
	}
	require.NoError(t, dryRun("{}"))
	require.Len(t, estimate.Warnings, 1)
	require.Contains(t, estimate.Warnings[0], "app 1.0.0 is below the version that is assigned to 1 machine (till), which is 2.0.0")

	var warnings []string
	r.operator.OnWarning = func(text string) { warnings = append(warnings, text) }
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "r1", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: api.Selector{All: true}}, nil)
	require.Equal(t, estimate.Warnings, warnings)

	back := api.RollbackRequest{ID: "back", Plan: api.Plan{PerLabel: map[string]int{"pair": 1}}}
	require.ErrorContains(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/r1/rollback", back, nil), "no machine has such a label")
	refused, _ := r.node.replica.State().Rollout("r1")
	require.Equal(t, api.RolloutRunning, refused.State, "a refused rollback aborts nothing")
}
