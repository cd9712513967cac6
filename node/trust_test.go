package node

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/node/identity"
	"redflag/node/web"
	"redflag/trust/pki"
)

// as creates an operator and returns a client with its key.
func (r *running) as(role api.OperatorRole, id string, scope *api.Selector) *api.Client {
	r.t.Helper()
	return r.create(api.CreateOperatorRequest{ID: id, Role: role, Scope: scope, TTL: api.Duration(time.Hour)})
}

// create creates an operator and returns a client with its key.
func (r *running) create(req api.CreateOperatorRequest) *api.Client {
	r.t.Helper()
	key := api.NewOperatorKey(r.operator.Key.Cluster, req.ID)
	req.PublicKey = key.Public()
	r.do("/v1/operators", req, nil)
	return &api.Client{Servers: r.operator.Servers, Key: &key, HTTP: http.DefaultClient}
}

// Each role has its permissions only. The audit log has every change and every refused request.
func TestRoles(t *testing.T) {
	t.Parallel()
	r := start(t)
	ctx := t.Context()
	viewer := r.as(api.OperatorViewer, "vera", nil)
	runs := r.as(api.OperatorRuns, "otto", nil)
	scoped := r.as(api.OperatorRuns, "sam", &api.Selector{Regions: []string{"eu"}})
	admin := r.as(api.OperatorAdmin, "ada", nil)
	settings := api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "30s"}}
	rollout := func(s api.Selector) api.CreateRolloutRequest {
		return api.CreateRolloutRequest{ID: "r-" + identity.ShortID(), Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: s}
	}
	for _, c := range []*api.Client{viewer, runs, scoped, admin} {
		require.NoError(t, c.Do(ctx, http.MethodGet, "/v1/nodes", nil, nil))
	}
	save := func(c *api.Client) error {
		return c.Download(ctx, "/v1/snapshot", func(body io.Reader, _ int64) error { _, err := io.Copy(io.Discard, body); return err })
	}
	require.NoError(t, save(admin))
	for who, c := range map[string]*api.Client{"viewer": viewer, "operator": runs, "scoped": scoped} {
		require.Equal(t, api.CodeDenied, api.CodeOf(save(c)), who)
		require.Equal(t, api.CodeDenied, api.CodeOf(c.Do(ctx, http.MethodPatch, "/v1/settings", settings, nil)), who)
		require.Equal(t, api.CodeDenied, api.CodeOf(c.Do(ctx, http.MethodPost, "/v1/ca/rotate", nil, nil)), who)
		require.Equal(t, api.CodeDenied, api.CodeOf(c.Do(ctx, http.MethodPost, "/v1/operators",
			api.CreateOperatorRequest{ID: "eve", Role: api.OperatorAdmin, TTL: api.Duration(time.Hour)}, nil)), who)
	}
	require.NoError(t, admin.Do(ctx, http.MethodPatch, "/v1/settings", settings, nil))
	require.Equal(t, api.CodeDenied, api.CodeOf(viewer.Do(ctx, http.MethodPost, "/v1/rollouts", rollout(api.Selector{All: true}), nil)))
	// The artifact does not exist. "Not found" shows that the operator has the permission.
	require.Equal(t, api.CodeNotFound, api.CodeOf(runs.Do(ctx, http.MethodPost, "/v1/rollouts", rollout(api.Selector{All: true}), nil)))
	require.Equal(t, api.CodeNotFound, api.CodeOf(scoped.Do(ctx, http.MethodPost, "/v1/rollouts", rollout(api.Selector{Regions: []string{"eu"}}), nil)))
	require.Equal(t, api.CodeDenied, api.CodeOf(scoped.Do(ctx, http.MethodPost, "/v1/rollouts", rollout(api.Selector{Regions: []string{"us"}}), nil)))

	require.NoError(t, admin.Do(ctx, http.MethodDelete, "/v1/operators/otto", nil, nil))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(runs.Do(ctx, http.MethodGet, "/v1/nodes", nil, nil)))
	require.NoError(t, admin.Do(ctx, http.MethodDelete, "/v1/operators/"+api.Founder, nil, nil))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(r.operator.Do(ctx, http.MethodGet, "/v1/nodes", nil, nil)))

	var log web.Page[api.AuditRecord]
	require.Eventually(t, func() bool {
		require.NoError(t, admin.Do(ctx, http.MethodGet, "/v1/audit?limit=1000", nil, &log))
		text, err := json.Marshal(log.Items)
		require.NoError(t, err)
		return strings.Contains(string(text), "denied: PATCH /v1/settings") && strings.Contains(string(text), `"who":"ada","action":"DELETE /v1/operators/{id}"`)
	}, testwait.Patience, 20*time.Millisecond)
	require.Nil(t, api.VerifyAudit(log.Items))
}

// A revoked agent is refused on open connections and in new handshakes.
func TestRevokedAgent(t *testing.T) {
	t.Parallel()
	r := start(t)
	creds, err := r.enrol("a1", r.token(agentToken))
	require.NoError(t, err)
	client := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))
	poll := func(c *api.Client) error {
		return c.Do(t.Context(), http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{}, &api.PollResponse{})
	}
	require.NoError(t, poll(client))
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/agents/a1/revoke", api.RevokeRequest{}, nil))
	require.Error(t, poll(client), "on an open connection")
	err = poll(r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP)))
	require.ErrorContains(t, err, "certificate", "in a new handshake")
	csr, err := creds.CSR()
	require.NoError(t, err)
	err = r.stranger().Do(t.Context(), http.MethodPost, "/v1/enrol/renew", api.RenewRequest{AgentID: "a1", CSR: csr}, nil)
	require.Equal(t, api.CodeDenied, api.CodeOf(err))
}

// A rotation replaces the CA after the node and the agent have confirmed each stage. Polls
// succeed all the time. An agent that was off can renew its old certificate afterwards.
func TestRotateCA(t *testing.T) {
	t.Parallel()
	r := start(t)
	ctx := t.Context()
	require.NoError(t, r.operator.Do(ctx, http.MethodPatch, "/v1/settings",
		api.SettingsChange{Values: map[api.SettingKey]string{api.SettingCertificateLife: "1h"}}, nil))
	creds, err := r.enrol("a1", r.token(agentToken))
	require.NoError(t, err)
	old := creds.Issuer()
	var seen api.TrustSeen
	poll := func(ctx context.Context) {
		var resp api.PollResponse
		if infos, err := pki.Bundle(creds.Authorities()); err == nil && infos[0].ID != creds.Issuer() {
			seen.CSR, err = creds.CSR()
			require.NoError(t, err)
		}
		err := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP)).Do(ctx, http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{Trust: seen}, &resp)
		require.NoError(t, err, "no poll is refused")
		if news := resp.Trust; news != nil {
			require.NoError(t, creds.Renew(news.Certificate, news.Authorities))
			if news.Authorities != nil {
				seen.Authorities = news.AuthoritiesVersion
			}
		}
		seen.CSR = nil
	}
	poll(ctx)
	require.NoError(t, r.operator.Do(ctx, http.MethodPost, "/v1/ca/rotate", nil, nil))
	require.Equal(t, api.CodeConflict, api.CodeOf(r.operator.Do(ctx, http.MethodPost, "/v1/ca/rotate", nil, nil)))
	var status api.CAStatus
	require.Eventually(t, func() bool {
		poll(ctx)
		require.NoError(t, r.operator.Do(ctx, http.MethodGet, "/v1/ca", nil, &status))
		return status.Stage == api.CASteady
	}, testwait.Patience, pollPause)
	require.Len(t, status.Authorities, 1)
	require.NotEqual(t, old, status.Authorities[0].ID)
	require.Equal(t, status.Authorities[0].ID, creds.Issuer())
	poll(ctx)

	csr, err := creds.CSR()
	require.NoError(t, err)
	var renewed api.RenewResponse
	require.NoError(t, r.stranger().Do(ctx, http.MethodPost, "/v1/enrol/renew", api.RenewRequest{AgentID: "a1", CSR: csr}, &renewed))
	require.NoError(t, creds.Renew(renewed.Certificate, renewed.Authorities))
}
