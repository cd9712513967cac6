package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestExtendedCredentials(t *testing.T) {
	const year = 365 * 24 * time.Hour
	g := govern(t)
	g.operator("guest", api.OperatorRuns, nil)
	timer := api.NewOperatorKey("c1", "timer")
	create := api.CreateOperatorRequest{ID: "timer", Role: api.OperatorRuns, TTL: api.Duration(year), PublicKey: timer.Public()}
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/operators", create), NewOperator(create, api.Founder, g.now.Add(year))))
	extend := func(by api.OperatorKey, id string, life time.Duration) error {
		req := api.ExtendOperatorRequest{ExpiresAt: g.now.Add(life)}
		return g.proposes(g.request(by, "POST", "/v1/operators/"+id+"/extend", req), NewExtension(id, req))
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(extend(timer, "timer", year)), "a stolen key must not prolong itself")
	require.Equal(t, api.CodeConflict, api.CodeOf(extend(g.founder, "guest", year)), "it is meant to end")
	require.Equal(t, api.CodeConflict, api.CodeOf(extend(g.founder, api.Founder, year)), "it has no end")
	require.Equal(t, api.CodeNotFound, api.CodeOf(extend(g.founder, "nobody", year)))
	require.Equal(t, api.CodeInvalid, api.CodeOf(extend(g.founder, "timer", maxExtension+time.Hour)))
	require.Equal(t, api.CodeInvalid, api.CodeOf(extend(g.founder, "timer", -time.Hour)))
	short := g.request(g.founder, "POST", "/v1/operators/timer/extend", api.ExtendOperatorRequest{ExpiresAt: g.now.Add(time.Hour)})
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(short, ExtendOperator{"timer", g.now.Add(year).Unix()})), "a node may not choose the end")
	req := api.ExtendOperatorRequest{ExpiresAt: g.now.Add(year)}
	other := g.request(g.founder, "POST", "/v1/operators/guest/extend", req)
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(other, NewExtension("timer", req))), "nor the operator")
	require.Error(t, g.apply(NewExtension("timer", req)).Err(), "nor act without a request")

	want, _ := g.Operator("timer")
	g.now = want.ExpiresAt.Add(extensionGrace - time.Hour)
	require.NoError(t, extend(g.founder, "timer", year), "it has expired lately")
	require.NoError(t, extend(g.founder, "timer", time.Hour))
	got, _ := g.Operator("timer")
	require.WithinDuration(t, g.now.Add(year), got.ExpiresAt, time.Minute, "it is never shortened")
	want.ExpiresAt = got.ExpiresAt
	require.Equal(t, want, got, "nothing else changes")

	require.NoError(t, g.proposes(g.request(g.founder, "DELETE", "/v1/operators/timer", nil), RevokeOperator{"timer"}))
	require.Equal(t, api.CodeConflict, api.CodeOf(extend(g.founder, "timer", year)), "it is revoked")
}

func TestLongExpiredCredentialIsNotExtended(t *testing.T) {
	g := govern(t)
	end := g.now.Add(api.MaxOperatorLife)
	create := api.CreateOperatorRequest{ID: "bob", Role: api.OperatorAdmin, TTL: api.Duration(api.MaxOperatorLife), PublicKey: bob.Public()}
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/operators", create), NewOperator(create, api.Founder, end)))
	g.now = end.Add(extensionGrace + time.Hour)
	req := api.ExtendOperatorRequest{ExpiresAt: g.now.Add(time.Hour)}
	err := g.proposes(g.request(g.founder, "POST", "/v1/operators/bob/extend", req), NewExtension("bob", req))
	require.ErrorContains(t, err, "expired over 30 days ago")
}

// While such a token is valid, one node can change everything.
func TestTokenWithoutKeyIsNotExtended(t *testing.T) {
	r := newRig(t)
	end := epoch.Add(api.MaxOperatorLife)
	r.must(
		InitCluster{ClusterID: "c1", OperatorTokenHash: digest("founder")},
		firstNode,
		PutOperator{Operator: api.Operator{ID: "ci", Role: api.OperatorRuns, ExpiresAt: end}, SecretHash: digest("ci")},
		PutOperator{Operator: api.Operator{ID: "prometheus", Role: api.OperatorViewer, ExpiresAt: end}, SecretHash: digest("prometheus")},
		announce("n1", Level),
	)
	until := end.Add(time.Hour).Unix()
	r.refuses(api.CodeConflict, ExtendOperator{"ci", until})
	r.must(ExtendOperator{"prometheus", until})
}
