package node

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testissuer"
)

func TestRevokingSaysWhatEndedAndWhatIsLeft(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	ctx := t.Context()
	notify := api.CreateOperatorRequest{ID: "notify", Role: api.OperatorViewer, TTL: api.Duration(90 * day)}
	c.create(notify)
	c.create(api.CreateOperatorRequest{ID: "aberg", Role: api.OperatorAdmin, TTL: notify.TTL})
	anna := c.signIn(c.ticket("u17", testissuer.Claims{"email": "anna.berg@example.org"}))
	key := api.NewOperatorKey(anna.Key.Cluster, notify.ID)
	notify.Renew = true
	notify.PublicKey = key.Public()
	require.NoError(t, anna.Do(ctx, http.MethodPost, "/v1/operators", notify, nil))
	require.NoError(t, anna.Do(ctx, http.MethodPost, "/v1/tokens", agentToken, nil))

	var warnings string
	c.operator.OnWarning = func(text string) { warnings += text }
	var ended api.RevokeOperatorResponse
	require.NoError(t, c.operator.Do(ctx, http.MethodDelete, "/v1/operators/u17", nil, &ended))
	require.Equal(t, 1, ended.Sessions)
	require.Equal(t, []string{"notify"}, ended.Operators)
	require.Len(t, ended.Tokens, 1)
	require.Contains(t, warnings, "redflag operator revoke aberg")

	c.says("certificates", api.StatusWarn, "who had renewed them: notify")
	require.NoError(t, c.operator.Do(ctx, http.MethodDelete, "/v1/operators/notify", nil, nil))
	require.Empty(t, c.node.replica.State().RevokedWithRenewer())

	require.Equal(t, api.CodeUnauthenticated, reads(t, anna))
	c.audited("u17+", "has ended")
	forged := api.NewOperatorKey(anna.Key.Cluster, anna.Key.Operator)
	anna.Key = &forged
	require.Equal(t, api.CodeUnauthenticated, reads(t, anna))
	c.audited("stranger", "is not valid here")
}

func TestLeaversRolloutIsNamedWithItsScope(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	ctx := t.Context()
	ofAcme := agentToken
	ofAcme.Labels = map[string]string{"customer": "acme"}
	var token api.CreateTokenResponse
	require.NoError(t, c.operator.Do(ctx, http.MethodPost, "/v1/tokens", ofAcme, &token))
	_, err := c.enrol("a1", token)
	require.NoError(t, err)
	bo := c.signIn(c.ticket("bo", testissuer.Claims{"groups": "acme"}))
	scan := api.CreateRolloutRequest{ID: "waiting", Kind: api.KindScan, Selector: api.Selector{All: true}, Reason: "CHG-1"}
	require.NoError(t, bo.Do(ctx, http.MethodPost, "/v1/rollouts", scan, nil))
	c.audited("bo+", "on all within label:customer=acme: CHG-1")

	var warnings string
	c.operator.OnWarning = func(text string) { warnings += text }
	require.NoError(t, c.operator.Do(ctx, http.MethodDelete, "/v1/operators/bo", nil, nil))
	require.Contains(t, warnings, "rollouts of bo go on: waiting")
}

func TestPeopleAndRunsAreToldApart(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	c.signIn(c.ticket("before", testissuer.Claims{"email": "it@example.org"}))
	c.signIn(c.ticket("before", testissuer.Claims{"preferred_username": "after", "aud": "page"}))
	var all []api.Operator
	require.NoError(t, c.operator.Do(t.Context(), http.MethodGet, "/v1/operators", nil, &all))
	p := all[len(all)-1]
	require.Equal(t, []string{"before", "after", "it@example.org", "admin"}, []string{p.ID, p.Name, p.Email, string(p.Role)})

	c.signIn(c.ticket("github", testissuer.Claims{"run_id": "7", "run_attempt": "2", "sha": "c0ffee", "actor": "bo"}))
	c.audited("github+", "run 7, attempt 2, started by bo, commit c0ffee")
	c.signIn(c.ticket("gitlab", testissuer.Claims{"pipeline_id": "8", "job_id": "9", "sha": "c0ffee", "user_login": "bo"}))
	c.audited("gitlab+", "run 8, job 9, started by bo, commit c0ffee")
}

func TestRevokeByPresentNameOrAddress(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	revoke := func(name string) error {
		return c.operator.Do(t.Context(), http.MethodDelete, "/v1/operators/"+url.PathEscape(name), nil, nil)
	}
	shared := testissuer.Claims{"email": "shared@example.org"}
	called := map[string]*api.Client{
		"it":             c.signIn(c.ticket("it", shared)),
		"IT@two.example": c.signIn(c.ticket("it", testissuer.Claims{"sub": "2", "email": "it@two.example"})),
		"касса 1":        c.signIn(c.ticket("касса 1", shared)),
	}
	require.ErrorContains(t, revoke("shared@example.org"), "several people")
	for name, session := range called {
		require.Empty(t, reads(t, session), name)
		require.NoError(t, revoke(name))
		require.Equal(t, api.CodeUnauthenticated, reads(t, session), name)
	}
}
