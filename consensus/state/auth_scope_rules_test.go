package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// The state checks the border itself, so an admin with a scope gains nothing by a stolen node.
func TestAdminsStayWithinTheirScope(t *testing.T) {
	g := govern(t)
	kiosks := &api.Selector{Labels: map[string]string{"role": "kiosk"}}
	sam := g.operator("sam", api.OperatorAdmin, kiosks)
	refused := func(code api.Code, err error) {
		t.Helper()
		require.Equal(t, code, api.CodeOf(err), "%v", err)
	}
	label := func(agent, key, value string) error {
		set := map[string]string{key: value}
		return g.proposes(g.request(sam, "PATCH", "/v1/agents/"+agent+"/labels", api.LabelRequest{Set: set}), LabelAgent{AgentID: agent, Set: set})
	}
	freeze := func(by api.OperatorKey, on, days string) error {
		layer, err := api.ParseSettingsLayer(on)
		require.NoError(t, err)
		ask := api.SettingsChange{Layer: layer, Values: map[api.SettingKey]string{api.SettingFreeze: days}}
		return g.proposes(g.request(by, "PATCH", "/v1/settings", ask), NewSettings(ask, by.Operator, ""))
	}
	urgent := func(id string) error {
		ask := api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: *kiosks, Plan: api.Plan{Urgent: true}}
		e, err := NewRollout(ask, kiosks)
		require.NoError(t, err)
		e.CreatedBy = "sam"
		return g.proposes(g.request(sam, "POST", "/v1/rollouts", ask), e)
	}

	require.NoError(t, label("a1", "ring", "late"))
	refused(api.CodeDenied, label("a1", "role", "till"))
	refused(api.CodeNotFound, label("a2", "role", "kiosk"))
	refused(api.CodeDenied, label("a1", "pool", "server"))

	theirs := map[string]string{"site": "rome", "plan": "gold"}
	require.NoError(t, g.proposes(g.request(g.founder, "PATCH", "/v1/agents/a2/labels", api.LabelRequest{Set: theirs}), LabelAgent{AgentID: "a2", Set: theirs}))
	require.NoError(t, freeze(g.founder, "label:plan=gold", "2001-01-01"))
	refused(api.CodeDenied, label("a1", "plan", "gold"))
	for _, site := range []string{"rome", "a2", "192.0.2.1"} {
		refused(api.CodeDenied, label("a1", "site", site))
	}
	require.NoError(t, label("a1", "site", "oslo"))

	require.NoError(t, freeze(g.founder, "label:plan=unused", "2001-01-01"))
	refused(api.CodeDenied, label("a1", "plan", "unused"))
	require.NoError(t, freeze(g.founder, "region:far", "2001-01-01"))
	require.NoError(t, freeze(g.founder, "region:us", "2001-01-01"))
	move := func(region string) error {
		return g.proposes(g.request(sam, "PUT", "/v1/agents/a1/region", api.MoveRequest{Region: region}), MoveAgent{AgentID: "a1", Region: region})
	}
	refused(api.CodeDenied, move("far"))
	require.NoError(t, move("us"), "a4 is there")

	shop := api.Selector{Labels: map[string]string{"runs": "shop"}}
	require.NoError(t, g.proposes(g.request(g.founder, "PATCH", "/v1/agents/a2/labels", api.LabelRequest{Set: shop.Labels}), LabelAgent{AgentID: "a2", Set: shop.Labels}))
	install := api.CreateRolloutRequest{ID: "shop", Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: shop}
	assigns, err := NewRollout(install, nil)
	require.NoError(t, err)
	assigns.CreatedBy = api.Founder
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", install), assigns))
	refused(api.CodeDenied, label("a1", "runs", "shop"))

	today := g.now.UTC().Format(time.DateOnly)
	require.NoError(t, freeze(sam, "label:role=kiosk", today))
	require.NoError(t, urgent("own-freeze"))
	require.Empty(t, g.BindingFreezes("a1", g.now))
	require.NoError(t, freeze(g.founder, "label:ring=late", today))
	require.Equal(t, map[string]string{"own-freeze": today}, g.BindingFreezes("a1", g.now))
	refused(api.CodeDenied, urgent("wider-freeze"))
	refused(api.CodeDenied, freeze(sam, "label:ring=late", ""))
	refused(api.CodeDenied, freeze(sam, "agent:a1", ";"))
	refused(api.CodeDenied, label("a1", "ring", "early"))
	require.NoError(t, freeze(g.founder, "label:ring=late", "2001-01-01"))
	require.NoError(t, label("a1", "ring", "early"), "the freeze is over")

	ask := api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 5, TTL: api.Duration(time.Hour), AllowLabels: []string{"site"}}
	refused(api.CodeDenied, g.proposes(g.request(sam, "POST", "/v1/tokens", ask), NewToken(ask, "ts", digest("ts"))))
	require.NoError(t, g.proposes(g.request(sam, "POST", "/v1/tokens", ask), NewToken(FillTokenFromScope(ask, kiosks), "ts", digest("ts"))))
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/agents/a2/revoke", nil), RevokeAgent{ID: "a2"}))
	g.refuses(api.CodeDenied, enrol("a9", "eu", "ts", map[string]string{"site": "rome"}))
	g.must(enrol("a9", "eu", "ts", nil))
	g.refuses(api.CodeConflict, enrol("a2", "eu", "ts", nil))

	refused(api.CodeConflict, g.proposes(g.request(g.founder, "DELETE", "/v1/operators/"+api.Founder, nil), RevokeOperator{api.Founder}))
}

func TestOnlyAMoveAcrossTheBorderIsAHandover(t *testing.T) {
	g := govern(t)
	for _, region := range []string{"north", "south"} {
		require.NoError(t, g.proposes(g.request(g.founder, "PUT", "/v1/agents/a1/region", api.MoveRequest{Region: region}), MoveAgent{AgentID: "a1", Region: region}))
	}
	require.Contains(t, g.Handovers(api.Selector{Regions: []string{"eu", "south"}}), "a1")
	require.Empty(t, g.Handovers(api.Selector{Regions: []string{"eu", "north", "south"}}))
	require.Empty(t, g.Handovers(api.Selector{Labels: map[string]string{"role": "kiosk"}}))
}
