package access

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
	"redflag/trust/pki"
)

// gated is a server with the routes of this package on a new replicated state. PUT
// /v1/echo returns the body of the request.
type gated struct {
	*replicatest.Replica
	t        *testing.T
	audit    *Audit
	operator *api.Client // the first operator
}

func serve(t *testing.T) *gated {
	t.Helper()
	r, log := replicatest.New(t), hclog.NewNullLogger()
	srv := web.NewServer(r.ID, log, func(string, int, time.Duration) {})
	s := &gated{Replica: r, t: t, audit: NewAudit(r.Replica, log)}
	key := pki.GenerateSealingKey()
	gate := NewGuard(Config{
		Replica: r.Replica, Web: srv, Audit: s.audit, SealingKey: func() ([]byte, error) { return key, nil }, Guesses: &web.Guesses{}, Logger: log,
	})
	mux := http.NewServeMux()
	for pattern, h := range map[string]web.Handler{
		"GET /v1/audit":                   s.audit.List,
		"GET /v1/operators/self":          gate.Whoami,
		"POST /v1/operators":              web.WithBody(gate.CreateOperator),
		"DELETE /v1/operators/{id}":       gate.RevokeOperator,
		"POST /v1/operators/self/upgrade": web.WithBody(gate.UpgradeOperator),
		"PUT /v1/echo": func(r *http.Request) (any, error) {
			b, err := io.ReadAll(r.Body)
			return web.Raw{ContentType: "application/octet-stream", Body: b}, err
		},
	} {
		mux.Handle(pattern, srv.Serve(api.MaxBody, gate.AsOperator(h)))
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.operator = &api.Client{Servers: []string{server.URL}, Bearer: r.Token, HTTP: server.Client()}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.audit.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	return s
}

// as creates an operator and returns a client with its key.
func (s *gated) as(role api.OperatorRole, id string) *api.Client {
	s.t.Helper()
	return s.create(api.CreateOperatorRequest{ID: id, Role: role})
}

// create creates an operator, valid for an hour, and returns a client with its key.
func (s *gated) create(req api.CreateOperatorRequest) *api.Client {
	s.t.Helper()
	key := api.NewOperatorKey("rf-test", req.ID)
	req.PublicKey, req.TTL = key.Public(), api.Duration(time.Hour)
	require.NoError(s.t, s.operator.Do(s.t.Context(), http.MethodPost, "/v1/operators", req, nil))
	return &api.Client{Servers: s.operator.Servers, Key: &key, HTTP: s.operator.HTTP}
}

// records returns the audit log, and fails the test if its hashes do not match.
func (s *gated) records() []api.AuditRecord {
	s.t.Helper()
	records := s.State().AuditLog(0, web.MaxPage)
	require.Nil(s.t, api.VerifyAudit(records))
	return records
}

// waitRecord waits until the audit log contains a record.
func (s *gated) waitRecord(who, action string) api.AuditRecord {
	s.t.Helper()
	var found api.AuditRecord
	require.Eventually(s.t, func() bool {
		for _, rec := range s.records() {
			if rec.Who == who && rec.Action == action {
				found = rec
				return true
			}
		}
		return false
	}, testwait.Patience, 10*time.Millisecond, "no record of %q by %q", action, who)
	return found
}

func TestTheLastAdminCannotBeRevoked(t *testing.T) {
	s := serve(t)
	revoke := func(c *api.Client, id string) api.Code {
		return api.CodeOf(c.Do(t.Context(), http.MethodDelete, "/v1/operators/"+id, nil, nil))
	}
	require.Equal(t, api.CodeConflict, revoke(s.operator, api.Founder), "it is the only one")
	ada := s.as(api.OperatorAdmin, "ada")
	require.Empty(t, revoke(ada, api.Founder))
	require.Equal(t, api.CodeConflict, revoke(ada, "ada"))
	require.Empty(t, revoke(ada, api.Founder), "a repeated request is harmless")
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(s.operator.Do(t.Context(), http.MethodGet, "/v1/operators/self", nil, nil)))
}

// An operator of an earlier version gets a key. After that, nothing changes without a
// signature, whatever a node proposes, and the old token is not valid.
func TestUpgradedOperatorsSign(t *testing.T) {
	s := serve(t)
	ctx, change := t.Context(), state.EditSettings{Values: map[api.SettingKey]string{api.SettingPollIdle: "9s"}}
	_, err := s.Propose(ctx, state.TypeEditSettings, change)
	require.NoError(t, err)
	key := api.NewOperatorKey("rf-test", api.Founder)
	upgrade := api.UpgradeOperatorRequest{PublicKey: key.Public()}
	require.NoError(t, s.operator.Do(ctx, http.MethodPost, "/v1/operators/self/upgrade", upgrade, nil))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(s.operator.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil)))

	s.operator = &api.Client{Servers: s.operator.Servers, Key: &key, HTTP: s.operator.HTTP}
	require.Equal(t, api.CodeConflict, api.CodeOf(s.operator.Do(ctx, http.MethodPost, "/v1/operators/self/upgrade", upgrade, nil)))
	ada := s.as(api.OperatorAdmin, "ada")
	made := s.waitRecord(api.Founder, "POST /v1/operators")
	require.True(t, made.Signed)
	require.Contains(t, made.Detail, `"ada"`)
	_, err = s.Propose(ctx, state.TypeEditSettings, change)
	require.Equal(t, api.CodeDenied, api.CodeOf(err))
	require.False(t, s.waitRecord("the leader", "denied: unsigned change").Signed)

	// An API token is a key that the node uses. It cannot be an admin's.
	ci := s.create(api.CreateOperatorRequest{ID: "ci", Role: api.OperatorRuns, Token: true})
	bearer := &api.Client{Servers: ci.Servers, Bearer: ci.Key.APIToken(), HTTP: ci.HTTP}
	require.NoError(t, bearer.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil))
	require.Equal(t, api.CodeDenied, api.CodeOf(bearer.Do(ctx, http.MethodDelete, "/v1/operators/ada", nil, nil)))
	bearer.Bearer = ada.Key.APIToken()
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(bearer.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil)), "a key is not an API token")
	err = s.operator.Do(ctx, http.MethodPost, "/v1/operators", api.CreateOperatorRequest{
		ID: "eve", Role: api.OperatorAdmin, Token: true, PublicKey: key.Public(), TTL: api.Duration(time.Hour),
	}, nil)
	require.Equal(t, api.CodeInvalid, api.CodeOf(err))
}
