package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
	"redflag/internal/testing/testissuer"
)

func parsedScope(t *testing.T, text string) *api.Selector {
	t.Helper()
	s, err := api.ParseSelector(text)
	require.NoError(t, err)
	return &s
}

func TestUnitedScopesReachNoFurtherMachine(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, want string }{
		{"c=a", "c=z", "label:c=a,z"},
		{"c=a site=x", "c=a", "label:c=a"},
		{"region:eu c=a", "region:us c=a", "region:eu,us label:c=a"},
		{"region:eu c=a", "region:us c=z", ""},
		{"c=a site=x", "c=z site=y", ""},
		{"c=a", "c=z site=y", ""},
		{"c=a", "region:eu", ""},
		{"agent:a1", "region:eu", ""},
	} {
		both, ok := uniteScopes(*parsedScope(t, c.a), *parsedScope(t, c.b))
		require.Equal(t, c.want != "", ok, c)
		if ok {
			require.Equal(t, c.want, both.String())
		}
	}
}

func TestRulesWidenOnlyOnceSetAgain(t *testing.T) {
	t.Parallel()
	text := testissuer.New(t, "https://example.org").Token(time.Now(), testissuer.Claims{
		"groups": []string{"acme", "zeta-it"}, "roles": map[string]any{"lab": map[string]any{}, "denied": false},
	})
	token, err := idtoken.Parse(text)
	require.NoError(t, err)
	rule := func(role api.OperatorRole, scope, claim, value string) api.ProviderRule {
		return api.ProviderRule{Role: role, Scope: parsedScope(t, scope), Claims: map[string]string{claim: value}}
	}
	p := Provider{Provider: api.Provider{Rules: []api.ProviderRule{
		rule(api.OperatorRuns, "c=zeta", "groups", "zeta-*"),
		rule(api.OperatorRuns, "c=acme", "groups", "acme"),
		rule(api.OperatorRuns, "c=lab", "roles", "lab"),
		rule(api.OperatorRuns, "c=denied", "roles", "denied"),
		rule(api.OperatorViewer, "c=viewed", "groups", "acme"),
		rule(api.OperatorRuns, "region:eu", "groups", "acme"),
		{Role: api.OperatorRuns, Claims: map[string]string{"groups": "acme"}},
	}}}
	granted, _, _ := p.grantAccess(token)
	require.Equal(t, "label:c=acme", granted.Scope.String())
	p.Extended = true
	granted, leftOut, _ := p.grantAccess(token)
	require.Equal(t, "label:c=acme,lab,zeta", granted.Scope.String())
	require.Equal(t, []api.Selector{{Regions: []string{"eu"}}}, leftOut)

	session := &Operator{IDClaims: withoutSignature(text), Operator: api.Operator{Role: granted.Role, Scope: granted.Scope}}
	p.Rules = append([]api.ProviderRule{rule(api.OperatorViewer, "c=new", "groups", "new")}, p.Rules...)
	require.True(t, p.stillGrants(session))
	p.Rules = p.Rules[2:]
	require.False(t, p.stillGrants(session))
}

func TestPatternsThatAreRefused(t *testing.T) {
	t.Parallel()
	require.Nil(t, checkClaimWildcard("ref", "refs/tags/*"))
	for claim, value := range map[string]string{"groups": "*", "repository_id": "12*", "email": "anna@*", "ref": "refs/*", "ref_path": "refs/tags/*-rc"} {
		require.NotNil(t, checkClaimWildcard(claim, value), claim)
	}
}

func TestUnboundTokenCountsUntilItExpires(t *testing.T) {
	t.Parallel()
	minute := func(n int) time.Time { return time.Date(2026, 1, 1, 0, n, 0, 0, time.UTC) }
	token, err := idtoken.Parse(testissuer.New(t, "https://example.org").Token(minute(0), testissuer.Claims{"exp": minute(180).Unix()}))
	require.NoError(t, err)
	p := Provider{Provider: api.Provider{Kind: api.ProviderUnbound, Session: api.Duration(time.Hour)}}
	require.NotNil(t, p.checkAge(token, minute(16)))
	p.Extended = true
	require.Nil(t, p.checkAge(token, minute(90)))
	require.Equal(t, minute(150), p.sessionEnd(token, minute(90)))
	require.Equal(t, minute(180), p.sessionEnd(token, minute(170)))
	require.NotNil(t, p.checkAge(token, minute(180)))
	require.NotNil(t, p.checkAge(token, minute(-16)))
	p.TheftAt = minute(1)
	require.NotNil(t, p.checkAge(token, minute(90)))
}

func TestUnboundTokenEndsWithARestore(t *testing.T) {
	t.Parallel()
	restored := time.Now()
	get := func(_ []byte, into any) bool {
		r, ok := into.(*Restore)
		if ok {
			r.At = restored
		}
		return ok
	}
	p := Provider{Provider: api.Provider{Kind: api.ProviderUnbound}, Extended: true}
	for _, after := range []time.Duration{-time.Minute, time.Minute} {
		token, err := idtoken.Parse(testissuer.New(t, "https://example.org").Token(restored.Add(after)))
		require.NoError(t, err)
		require.Equal(t, after < 0, p.mayBeReplay(get, token))
	}
}
