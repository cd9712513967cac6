// Package signin lets people and jobs sign in with the ID tokens of providers, and follows the keys of their issuers.
//
// It must never vouch for anybody: consensus/state verifies each token on every node.
package signin

import (
	"cmp"
	"net/http"
	"net/url"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/oidc/issuer"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/node/web"
)

// SignIn has the handlers for sign-ins and providers. It is safe for concurrent use.
type SignIn struct {
	cfg   Config
	looks looks
}

// Config configures SignIn. Every field is required.
type Config struct {
	Replica *replica.Replica
	Nodes   *nodes.Nodes
	Guard   *access.Guard
	Audit   *access.Audit
	Guesses *web.Guesses
	// Sign signs a text with this node's key.
	Sign   func(text []byte) (publicKey, signature []byte)
	Logger hclog.Logger
}

// New returns a SignIn. The caller must call Witness.
func New(cfg Config) *SignIn { return &SignIn{cfg: cfg} }

// offer tells a node's page where viewers sign in.
type offer struct {
	Cluster   string            `json:"cluster"`
	Providers []offeredProvider `json:"providers"` // where viewers can sign in
}

type offeredProvider struct {
	Name     string   `json:"name"`
	AuthURL  string   `json:"auth_url"`  // the provider's authorization endpoint
	ClientID string   `json:"client_id"` // the client that the page signs in as
	Scopes   []string `json:"scopes"`    // the OAuth scopes to ask for
	// TokenURL is where the page exchanges a code for an ID token. Without it, the page uses the implicit flow.
	TokenURL string `json:"token_url,omitempty"`
	// Claims is the value of the parameter "claims" in the code flow.
	Claims string `json:"claims,omitempty"`
}

// Routes returns the routes of this package.
func (s *SignIn) Routes() []web.Route {
	return []web.Route{
		web.On("POST "+pathLook, web.Nodes, web.WithBody(s.meshLook)),
		web.On("POST "+pathTrial, web.Nodes, web.WithBody(s.meshTrial)),
		{Pattern: "GET /v1/sign-in", Caller: web.Anybody, Handler: s.offer, Doc: web.Doc{
			ID: "getSignIn", Summary: "The identity providers at which viewers sign in on a node's page", Out: offer{},
		}},
		{Pattern: "POST /v1/sign-in", Caller: web.Anybody, Handler: web.WithBody(s.signIn), Doc: web.Doc{
			ID: "signIn", Summary: "Register a key as a session, with an ID token that was issued for that key", In: api.SignInRequest{}, Out: api.Whoami{},
		}},
		{Pattern: "DELETE /v1/sign-in", Caller: web.Operators, Sight: web.Common, Handler: s.signOut, Doc: web.Doc{
			ID: "signOut", Summary: "End the session that sends the request",
		}},
		{Pattern: "GET /v1/providers", Caller: web.Operators, Handler: s.list, Doc: web.Doc{
			ID: "listProviders", Summary: "The identity providers at which people and jobs sign in", Out: []api.ProviderStatus{},
		}},
		{Pattern: "PUT /v1/providers/{name}", Caller: web.Operators, Handler: web.WithBody(s.put), MaxBody: state.MaxEntry, Doc: web.Doc{
			ID: "setProvider", Summary: "Create or replace an identity provider. The sessions end whose access changes.", In: api.Provider{}, Out: api.ProviderStatus{},
		}},
		{Pattern: "DELETE /v1/providers/{name}", Caller: web.Operators, Handler: s.remove, Doc: web.Doc{
			ID: "removeProvider", Summary: "Remove an identity provider, and end its sessions",
		}},
	}
}

func (s *SignIn) offer(*http.Request) (any, error) {
	cluster, err := s.cfg.Replica.Founded()
	out := offer{Cluster: cluster.ID, Providers: []offeredProvider{}}
	for _, p := range s.cfg.Replica.State().Providers() {
		if p.ViewerClientID == "" {
			continue
		}
		offered := offeredProvider{Name: p.Name, AuthURL: p.AuthURL, ClientID: p.ViewerClientID, Scopes: append([]string{}, p.Scopes...), TokenURL: p.TokenURL}
		if p.TokenURL != "" {
			offered.Claims = issuer.ClaimsParameter(issuer.ClaimsOf(p.Rules))
		}
		out.Providers = append(out.Providers, offered)
	}
	return out, err
}

// TokenOrigins returns the origins at which this node's page exchanges codes.
func (s *SignIn) TokenOrigins() (origins []string) {
	for _, p := range s.cfg.Replica.State().Providers() {
		if u, err := url.Parse(p.TokenURL); err == nil && u.Host != "" {
			origins = append(origins, u.Scheme+"://"+u.Host)
		}
	}
	return origins
}

func (s *SignIn) signIn(r *http.Request, req api.SignInRequest) (any, error) {
	ctx, rp := r.Context(), s.cfg.Replica
	cluster, err := rp.Founded()
	if err != nil {
		return nil, err
	}
	session, refused := rp.State().CheckSignIn(&req, time.Now())
	if refused != nil && !s.cfg.Guesses.Spent(r) && s.lacksKey(&req) {
		s.askWitnesses(ctx, req.Provider)
		session, refused = rp.State().CheckSignIn(&req, time.Now())
	}
	switch {
	case refused == nil:
	case refused.Code == api.CodeDenied: // the provider knows the caller, so strangers cannot crowd this record out
		s.cfg.Audit.Event(r, cmp.Or(session.ID, "somebody at "+req.Provider), "denied: "+r.Pattern, r.URL.Path, refused.Message)
		return nil, refused
	default:
		refused.Code = api.CodeUnauthenticated
		return nil, s.cfg.Guard.Failed(r, refused, "denied: "+r.Pattern, r.URL.Path)
	}
	if _, err := rp.Propose(ctx, state.TypeSignIn, state.SignIn{Request: req, Node: rp.ID, From: access.AuditedAddress(r)}); err != nil {
		return nil, err
	}
	session, refused = rp.State().CheckSignIn(&req, session.CreatedAt) // another sign-in may have taken the name
	if refused != nil {
		return nil, refused
	}
	s.warnOfScopes(ctx, &req)
	telemetry.For(ctx, s.cfg.Logger).Info("signed in", "operator", session.ID, "role", string(session.Role))
	return api.Whoami{Operator: session, ClusterID: cluster.ID}, nil
}

func (s *SignIn) signOut(r *http.Request) (any, error) {
	_, err := s.cfg.Replica.Propose(r.Context(), state.TypeSignOut, state.SignOut{ID: access.OperatorID(r)})
	return nil, err
}

func (s *SignIn) list(*http.Request) (any, error) {
	out := []api.ProviderStatus{}
	for _, p := range s.cfg.Replica.State().Providers() {
		out = append(out, s.statusOf(&p))
	}
	return out, nil
}

func (s *SignIn) statusOf(p *state.Provider) api.ProviderStatus {
	out := api.ProviderStatus{Provider: p.Provider, Accepted: state.KeyIDs(p.AcceptedKeys()), Stated: map[string]time.Time{}}
	for id, last := range p.Statements {
		out.Stated[id] = last.At
	}
	for _, id := range s.cfg.Replica.State().LostWitnesses(p) {
		delete(out.Stated, id)
	}
	return out
}

func (s *SignIn) put(r *http.Request, p api.Provider) (any, error) {
	if p.Name != r.PathValue("name") {
		return nil, api.Errorf(api.CodeInvalid, "the path and the body name different providers")
	}
	if err := cmp.Or(p.Validate(), checkIssuerCA(s.cfg.Replica.State(), p.IssuerCA)); err != nil {
		return nil, err
	}
	ctx, rp := r.Context(), s.cfg.Replica
	repeat := rp.Repeats(ctx, func() bool { return s.repeats(ctx, &p) })
	if !repeat {
		if _, err := rp.Propose(ctx, state.TypePutProvider, state.PutProvider{Provider: p}); err != nil {
			return nil, err
		}
	}
	for _, rule := range p.Rules {
		if rule.Scope != nil {
			web.Warn(ctx, append(rp.Unknown(ctx, *rule.Scope), access.OpenLabels(rp.State().Tokens(), rule.Scope)...)...)
		}
	}
	web.Warn(ctx, s.tryWitnesses(ctx, p.Name)...)
	stored, _ := rp.State().Provider(p.Name)
	warnOfPatterns(ctx, &stored)
	return s.statusOf(&stored), nil
}

func (s *SignIn) remove(r *http.Request) (any, error) {
	_, err := s.cfg.Replica.Propose(r.Context(), state.TypeRemoveProvider, state.RemoveProvider{Name: r.PathValue("name")})
	return nil, err
}
