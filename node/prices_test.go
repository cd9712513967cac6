package node

import (
	"net/http"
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

	var price api.Price
	viewer := r.as(api.OperatorViewer, "viewer", nil)
	ask := func(query string) error {
		return viewer.Do(t.Context(), http.MethodGet, "/v1/price?"+query, nil, &price)
	}
	require.True(t, eventually(func() bool { // the other node knows that the shop has the version
		return ask("artifact=app&version=2") == nil && len(price.Sites) == 2 && price.Bytes == 2_600_000 && price.Sites[0].Allowance == "never"
	}), "%+v", &price)
	require.Equal(t, api.CodeNotFound, api.CodeOf(ask("artifact=app&version=3")))
	for _, query := range []string{"", "kind=scan&select=agent:none", "kind=scan&urgent=maybe", "kind=1", "proposal=" + a.SHA256 + "-1"} {
		require.Equal(t, api.CodeInvalid, api.CodeOf(ask(query)), query)
	}

	require.Equal(t, 14, days("unlimited", "shop", api.Plan{}))
	require.NotContains(t, strings.Join(warnings, "\n"), "afford")
	require.Equal(t, 45, days("limited", "ship", api.Plan{}))
	require.Contains(t, strings.Join(warnings, "\n"), "can never afford this")
	require.Equal(t, 1, days("chosen", "ship", api.Plan{Expiry: api.Duration(24 * time.Hour)}))
	require.Equal(t, 14, days("before", "ship", api.Plan{}), "a repeated request has no effect")
}
