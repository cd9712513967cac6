package node

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testissuer"
	"redflag/node/web"
)

// company is a cluster with a provider for people.
type company struct {
	*running
	issuer   *testissuer.Issuer
	provider api.Provider
}

// letIn sets the provider, and waits until its witnesses have stated its keys.
func (r *running) letIn(witnesses ...string) *company {
	r.t.Helper()
	c := &company{running: r, issuer: testissuer.Serve(r.t)}
	c.provider = api.Provider{
		Name: "company", Kind: api.ProviderPeople, Issuer: c.issuer.URL, ClientID: "cli", ViewerClientID: "page", AuthURL: c.issuer.URL + "/auth",
		Session: api.Duration(time.Hour), Keys: c.issuer.Keys(), Witnesses: witnesses,
		Rules: []api.ProviderRule{
			{Claims: map[string]string{"groups": "admins"}, Role: api.OperatorAdmin},
			{Claims: map[string]string{"groups": "acme"}, Role: api.OperatorRuns, Scope: &api.Selector{Labels: map[string]string{"customer": "acme"}}},
		},
	}
	require.NoError(r.t, c.put(r.operator))
	require.True(r.t, eventually(func() bool {
		return !slices.ContainsFunc(witnesses, func(id string) bool { return c.stored().Statements[id].Number == 0 })
	}))
	return c
}

func (c *company) put(as *api.Client) error {
	return as.Do(c.t.Context(), http.MethodPut, "/v1/providers/"+c.provider.Name, c.provider, nil)
}

func (c *company) stored() *state.Provider {
	p, _ := c.node.replica.State().Provider(c.provider.Name)
	return &p
}

// ticket is a key, and the request that registers it.
type ticket struct {
	key api.OperatorKey
	api.SignInRequest
}

// ticket returns that of an admin at the CLI, unless more claims say otherwise.
func (c *company) ticket(name string, more ...testissuer.Claims) ticket {
	key := api.NewOperatorKey(c.operator.Key.Cluster, "")
	claims := testissuer.Claims{
		"sub": "id-of-" + name, "preferred_username": name, "aud": "cli", "groups": []string{"staff", "admins"}, "nonce": api.KeyBinding(key.Cluster, key.Public()),
	}
	token := c.issuer.Token(time.Now(), append([]testissuer.Claims{claims}, more...)...)
	return ticket{key, api.SignInRequest{Provider: c.provider.Name, Token: token, PublicKey: key.Public()}}
}

// trySignIn returns a client with the session of a ticket.
func (c *company) trySignIn(t ticket) (*api.Client, error) {
	client := &api.Client{Servers: c.operator.Servers, HTTP: http.DefaultClient}
	var self api.Whoami
	err := client.Do(c.t.Context(), http.MethodPost, "/v1/sign-in", t.SignInRequest, &self)
	t.key.Operator, client.Key = self.ID, &t.key
	return client, err
}

func (c *company) signIn(t ticket) *api.Client {
	c.t.Helper()
	client, err := c.trySignIn(t)
	require.NoError(c.t, err)
	return client
}

// audited waits for a record of the audit log whose words have a text.
func (r *running) audited(who, text string) {
	r.t.Helper()
	var page web.Page[api.AuditRecord]
	require.True(r.t, eventually(func() bool {
		require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodGet, "/v1/audit?newest=true", nil, &page))
		return slices.ContainsFunc(page.Items, func(a api.AuditRecord) bool {
			return strings.HasPrefix(a.Who, who) && strings.Contains(a.Summary, text)
		})
	}), "%+v", &page)
}

func reads(t *testing.T, as *api.Client) api.Code {
	t.Helper()
	if err := as.Do(t.Context(), http.MethodGet, "/v1/agents", nil, nil); err != nil {
		return api.CodeOf(err)
	}
	return ""
}

func TestSessionExtendsNoKeyThatMakesChanges(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.create(api.CreateOperatorRequest{ID: "timer", Role: api.OperatorRuns, TTL: api.Duration(365 * day)})
	c := r.letIn()
	anna := c.signIn(c.ticket("anna@example.org"))
	req := api.ExtendOperatorRequest{ExpiresAt: time.Now().Add(400 * day)}
	require.ErrorContains(t, anna.Do(t.Context(), http.MethodPost, "/v1/operators/timer/extend", req, nil), "has signed in, and so cannot")
	var extended api.Operator
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/operators/timer/extend", req, &extended))
	require.WithinDuration(t, req.ExpiresAt, extended.ExpiresAt, time.Second)
}

// Whoever is revoked keeps nothing that was made while signed in.
func TestRevokedPersonKeepsNothing(t *testing.T) {
	t.Parallel()
	c, ctx := start(t).letIn(), t.Context()
	anna, second, unused := c.signIn(c.ticket("anna@example.org")), c.signIn(c.ticket("anna@example.org")), c.ticket("anna@example.org")
	namesake := c.signIn(c.ticket("anna@example.org", testissuer.Claims{"sub": "another"}))
	require.Contains(t, namesake.Key.Operator, "anna_example.org-2+")
	c.audited("anna_example.org+", "signed in")

	key := api.NewOperatorKey(anna.Key.Cluster, "kept")
	create := api.CreateOperatorRequest{ID: "kept", Role: api.OperatorRuns, TTL: api.Duration(time.Hour), PublicKey: key.Public()}
	require.ErrorContains(t, anna.Do(ctx, http.MethodPost, "/v1/operators", create, nil), "has signed in, and so cannot")
	require.ErrorContains(t, c.put(anna), "cannot change identity providers")
	require.ErrorContains(t, anna.Do(ctx, http.MethodPost, "/v1/tokens", api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: create.TTL}, nil), "cannot add nodes")
	create.Role = api.OperatorViewer
	require.NoError(t, anna.Do(ctx, http.MethodPost, "/v1/operators", create, nil))
	viewer := &api.Client{Servers: anna.Servers, Key: &key, HTTP: http.DefaultClient}
	require.Empty(t, reads(t, viewer))
	var token api.CreateTokenResponse
	require.NoError(t, anna.Do(ctx, http.MethodPost, "/v1/tokens", agentToken, &token))

	var warning string
	c.operator.OnWarning = func(text string) { warning = text }
	require.NoError(t, c.operator.Do(ctx, http.MethodDelete, "/v1/operators/anna_example.org", nil, nil))
	require.Contains(t, warning, "redflag operator revoke anna_example.org-2")
	for _, ended := range []*api.Client{anna, second, viewer} {
		require.Equal(t, api.CodeUnauthenticated, reads(t, ended), ended.Key.Operator)
	}
	_, err := c.enrol("a1", token)
	require.Error(t, err)
	_, err = c.trySignIn(unused)
	require.ErrorContains(t, err, "was revoked after this token was issued")
	require.Empty(t, reads(t, namesake))

	require.NoError(t, c.put(c.operator))
	require.Empty(t, reads(t, namesake), "the same rules end no session")
	c.provider.Rules = c.provider.Rules[1:]
	require.NoError(t, c.put(c.operator))
	require.Equal(t, api.CodeUnauthenticated, reads(t, namesake))
}

func TestRefusedSignInsSayWhy(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	for want, claims := range map[string]testissuer.Claims{
		"no rule of the identity provider company fits these claims: groups=staff sub=id-of-bo": {"groups": "staff"},
		`for the client "wiki"`:  {"aud": "wiki"},
		"is of the issuer":       {"iss": c.issuer.URL + "/"},
		"has expired":            {"exp": time.Now().Unix()},
		"is not fresh":           {"iat": time.Now().Add(-16 * time.Minute).Unix()},
		"has no subject":         {"sub": ""},
		"at most 32768 are poss": {"padding": strings.Repeat("x", 25_000)},
	} {
		_, err := c.trySignIn(c.ticket("bo", claims))
		require.ErrorContains(t, err, want)
	}
	c.audited("somebody at company", "no rule of the identity provider")
	c.audited("stranger", "wiki")
	c.issuer.Rotate()
	_, err := c.trySignIn(c.ticket("bo"))
	require.ErrorContains(t, err, "a key that the cluster does not know")
	require.Empty(t, c.node.replica.State().People())
}

func TestWitnessesFollowTheIssuer(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	r.join("n2", nonVoter)
	c := r.letIn("n1", "n2")
	before, old := c.signIn(c.ticket("anna")), c.ticket("bo")
	c.issuer.Rotate()
	c.signIn(c.ticket("anna"))
	require.Empty(t, reads(t, before), "a session outlasts the key")

	fetched := c.issuer.Fetched.Load()
	for range 3 {
		_, err := c.trySignIn(old)
		require.ErrorContains(t, err, "a key that the cluster does not know")
	}
	require.Equal(t, fetched, c.issuer.Fetched.Load(), "strangers cannot make the witnesses flood the issuer")

	viewer := c.signIn(c.ticket("bo", testissuer.Claims{"aud": "page"}))
	require.NoError(t, r.operator.Do(t.Context(), http.MethodDelete, "/v1/nodes/n2?stolen=true", nil, nil))
	require.Equal(t, api.CodeUnauthenticated, reads(t, viewer), "the page of n2 may have made its key")
	require.Empty(t, reads(t, before))
	require.Empty(t, c.stored().AcceptedKeys())
}

func TestHealthNamesAProviderWithoutWitnesses(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	witness := r.join("n2", nonVoter)
	c := r.letIn("n2")
	c.provider.SingleWitness = true
	require.NoError(t, c.put(r.operator))
	require.True(t, eventually(func() bool { return c.stored().Statements["n2"].Number > 0 }))
	session := c.signIn(c.ticket("anna"))
	witness.stop()
	require.True(t, eventually(func() bool { return r.operator.Do(t.Context(), http.MethodDelete, "/v1/nodes/n2", nil, nil) == nil }))
	require.Equal(t, api.CodeUnauthenticated, reads(t, session))
	r.says("certificates", api.StatusWarn, "nobody can sign in at company")
}

func TestJobsSignIn(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	as := func(kind api.ProviderKind, role api.OperatorRole, claims map[string]string) error {
		c.provider = api.Provider{
			Name: string(kind), Kind: kind, Issuer: c.issuer.URL, Keys: c.issuer.Keys(), Session: api.Duration(time.Hour),
			Rules: []api.ProviderRule{{Claims: claims, Role: role}},
		}
		return c.put(c.operator)
	}
	require.ErrorContains(t, as(api.ProviderJobs, api.OperatorRuns, map[string]string{"repository": "acme/app", "ref": "refs/heads/main"}), "needs repository_id")
	require.ErrorContains(t, as(api.ProviderJobs, api.OperatorRuns, map[string]string{"repository_id": "7"}), "ref or environment")
	require.NoError(t, as(api.ProviderJobs, api.OperatorRuns, map[string]string{"repository_id": "7", "ref": "refs/heads/main"}))
	job := func(ref string) ticket {
		t := c.ticket("")
		t.Token = c.issuer.Token(time.Now(), testissuer.Claims{
			"sub": "repo:acme/app:ref:" + ref, "repository_id": "7", "ref": ref, "aud": api.KeyBinding(t.key.Cluster, t.PublicKey),
		})
		return t
	}
	require.Empty(t, reads(t, c.signIn(job("refs/heads/main"))))
	_, err := c.trySignIn(job("refs/pull/1/merge"))
	require.ErrorContains(t, err, "no rule")
	swapped := c.ticket("")
	swapped.Token = job("refs/heads/main").Token
	_, err = c.trySignIn(swapped)
	require.ErrorContains(t, err, "another key")

	project := map[string]string{"project_id": "7", "ref_path": "refs/heads/main"}
	require.ErrorContains(t, as(api.ProviderUnbound, api.OperatorAdmin, project), "cannot give the role admin")
	require.NoError(t, as(api.ProviderUnbound, api.OperatorRuns, project))
	claims := testissuer.Claims{"project_id": "7", "ref_path": "refs/heads/main", "aud": "https://gitlab.example.org"}
	_, err = c.trySignIn(c.ticket("job", claims))
	require.ErrorContains(t, err, "not for this cluster")
	claims["aud"] = c.operator.Key.Cluster
	first, second := c.ticket("job", claims), c.ticket("job")
	require.Empty(t, reads(t, c.signIn(first)))
	second.Token = first.Token
	_, err = c.trySignIn(second)
	require.ErrorContains(t, err, "was used before")
}
