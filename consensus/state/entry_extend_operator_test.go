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

	want, _ := g.Operator("timer")
	g.now = g.now.Add(2 * year)
	require.NoError(t, extend(g.founder, "timer", year), "it has expired")
	require.NoError(t, extend(g.founder, "timer", time.Hour))
	got, _ := g.Operator("timer")
	require.WithinDuration(t, g.now.Add(year), got.ExpiresAt, time.Minute, "it is never shortened")
	want.ExpiresAt = got.ExpiresAt
	require.Equal(t, want, got, "nothing else changes")

	require.NoError(t, g.proposes(g.request(g.founder, "DELETE", "/v1/operators/timer", nil), RevokeOperator{"timer"}))
	require.Equal(t, api.CodeConflict, api.CodeOf(extend(g.founder, "timer", year)), "it is revoked")
}
