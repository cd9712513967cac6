package node

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/access"
	"redflag/node/identity"
	"redflag/node/members"
	"redflag/node/metadata"
	"redflag/node/payloads"
	"redflag/node/replica/replicatest"
	"redflag/node/rollouts"
	"redflag/node/web"
	"redflag/trust/pki"
)

// handlers serves routes of several packages that need the replicated state only: no node
// runs.
type handlers struct {
	*replicatest.Replica
	t        *testing.T
	operator *api.Client
}

func serveHandlers(t *testing.T) *handlers {
	t.Helper()
	r, log := replicatest.New(t), hclog.NewNullLogger()
	srv := web.NewServer(r.ID, log, func(string, int, time.Duration) {})
	key := pki.GenerateSealingKey()
	gate := access.NewGuard(access.Config{
		Replica: r.Replica, Web: srv, Audit: access.NewAudit(r.Replica, log), SealingKey: func() ([]byte, error) { return key, nil },
		Guesses: &web.Guesses{}, Logger: log,
	})
	store := payloads.New(payloads.Config{Replica: r.Replica, Metadata: metadata.New(r.Replica, nil, nil, log), Logger: log})
	ro := rollouts.New(rollouts.Config{Replica: r.Replica, Guard: gate, Logger: log})
	m := members.New(members.Config{Replica: r.Replica, Guard: gate, Identity: identity.New(identity.Config{Logger: log}), Logger: log})
	mux := http.NewServeMux()
	for pattern, h := range map[string]web.Handler{
		"GET /v1/artifacts":  web.With(web.PageLimit, store.List),
		"GET /v1/rollouts":   ro.List,
		"POST /v1/rollouts":  web.WithBody(ro.Create),
		"GET /v1/pool/tasks": web.With(web.PageLimit, ro.ListPoolTasks),
		"GET /v1/tokens":     web.With(web.PageLimit, m.ListTokens),
		"POST /v1/tokens":    web.WithBody(m.CreateToken),
	} {
		mux.Handle(pattern, srv.Serve(api.MaxBody, gate.AsOperator(h)))
	}
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return &handlers{Replica: r, t: t, operator: &api.Client{Servers: []string{s.URL}, Bearer: r.Token, HTTP: s.Client()}}
}

// post sends a request with optional headers, as name and value, and returns the response.
func (h *handlers) post(path string, in any, headers ...string) (status int, body string) {
	h.t.Helper()
	b, err := json.Marshal(in)
	require.NoError(h.t, err)
	req, err := http.NewRequestWithContext(h.t.Context(), http.MethodPost, h.operator.Servers[0]+path, bytes.NewReader(b))
	require.NoError(h.t, err)
	req.Header.Set("Authorization", "Bearer "+h.Token)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := h.operator.HTTP.Do(req)
	require.NoError(h.t, err)
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	require.NoError(h.t, err)
	return resp.StatusCode, string(out)
}

// A repeated request with the same Idempotency-Key creates nothing new and returns the same
// answer. Another body with the same key is refused.
func TestIdempotencyKeys(t *testing.T) {
	t.Parallel()
	h := serveHandlers(t)
	h.Enrol("a1")
	scan := api.CreateRolloutRequest{Kind: api.KindScan, Selector: api.Selector{Agents: []string{"a1"}}}
	for path, in := range map[string]any{"/v1/rollouts": scan, "/v1/tokens": agentToken} {
		status, first := h.post(path, in, web.HeaderIdempotency, "k1")
		require.Equal(t, http.StatusOK, status, first)
		status, second := h.post(path, in, web.HeaderIdempotency, "k1")
		require.Equal(t, http.StatusOK, status, second)
		require.JSONEq(t, first, second)
		_, other := h.post(path, in, web.HeaderIdempotency, "k2")
		require.NotEqual(t, first, other)
	}
	changed := agentToken
	changed.TTL += api.Duration(time.Hour)
	status, body := h.post("/v1/tokens", changed, web.HeaderIdempotency, "k1")
	require.Equal(t, http.StatusConflict, status, body)
	require.Len(t, h.State().Rollouts(), 2)
	status, _ = h.post("/v1/rollouts", scan, web.HeaderIdempotency, strings.Repeat("k", 256))
	require.Equal(t, http.StatusBadRequest, status)
}
