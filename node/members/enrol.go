package members

import (
	"crypto/sha256"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/identity"
	"redflag/node/mesh"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/trust/pki"
)

// Members enrols nodes and agents, certifies them, and keeps their trust in the
// cluster up to date. It is safe for concurrent use.
type Members struct {
	replica *replica.Replica
	nodes   *nodes.Nodes
	guard   *access.Guard
	audit   *access.Audit
	guesses *web.Guesses
	port    *mesh.Port
	creds   *pki.Credentials
	sealing *identity.SealingKeys
	log     hclog.Logger

	checkNewVoter func(node, from string) error

	binaries    Binaries
	gzipped     gzipped
	enrolments  web.LiveRate // of all
	shares      web.Sources  // by token, or by agent for renewals
	confirmed   confirmations
	unknown     unknownAgents
	savedIssuer []byte // the encrypted CA key that is on disk; only KeepIdentity uses it
	// authorities is the parsed form of bundle. Only KeepIdentity uses them.
	bundle      []byte
	authorities []pki.AuthorityInfo
}

// Config is what Members needs. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Guard    *access.Guard
	Audit    *access.Audit
	Guesses  *web.Guesses
	Port     *mesh.Port
	Identity *identity.Identity
	Binaries Binaries
	// CheckNewVoter returns an error if a node that calls from a host:port should not join as a voter.
	CheckNewVoter func(node, from string) error
	Logger        hclog.Logger
}

// New returns Members.
func New(cfg Config) *Members {
	return &Members{
		replica: cfg.Replica, nodes: cfg.Nodes, guard: cfg.Guard, audit: cfg.Audit, guesses: cfg.Guesses, port: cfg.Port,
		creds: cfg.Identity.Credentials(), sealing: cfg.Identity.SealingKeys(), binaries: cfg.Binaries, log: cfg.Logger,
		checkNewVoter: cfg.CheckNewVoter,
	}
}

// tokenPatience is how long a node waits for an unknown token to be replicated to it.
const tokenPatience = 3 * time.Second

// Recorded audits refused attempts to enrol, and limits them for each address. It
// does so after h has checked the caller's token: a valid one always passes.
func (m *Members) Recorded(h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		out, err := h(r)
		code := api.CodeOf(err)
		if code != api.CodeUnauthenticated && code != api.CodeDenied {
			return out, err
		}
		m.audit.Event(r, access.Stranger, "denied: "+r.Pattern, r.URL.Path, err.Error())
		if limited := m.guesses.Failed(r); limited != nil && code == api.CodeUnauthenticated {
			return nil, limited
		}
		return out, err
	}
}

// spend takes one from the enrolment budget, first from the share of the source, then
// from that of all. Call it once the caller has proved that it may enrol or renew:
// other callers must not be able to use up the budget.
func (m *Members) spend(source string) error {
	budget := int(m.replica.Settings().Int(api.SettingEnrolBudget))
	share := web.ShareOf(budget)
	if m.shares.Allow(source, time.Now(), 60*share, share) && m.enrolments.Of(budget).Allow() {
		return nil
	}
	return api.Errorf(api.CodeRateLimited, "too many enrolments at once").WithHint("try again in a second")
}

// EnrolAgent admits an agent that has a registration token.
func (m *Members) EnrolAgent(r *http.Request, req api.EnrolAgentRequest) (any, error) {
	if err := api.CheckID("agent id", req.AgentID); err != nil {
		return nil, err
	}
	if err := api.CheckID("region", req.Region); err != nil {
		return nil, err
	}
	if err := api.CheckLabels(req.Labels); err != nil {
		return nil, err
	}
	if req.Machine != "" {
		if err := api.CheckID("machine", req.Machine); err != nil {
			return nil, err
		}
	}
	keyID, err := pki.CSRKeyID(req.CSR)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the certificate request cannot be used: %v", err)
	}
	secret := pki.HashSecret(req.Secret)
	if err := m.checkToken(r, api.TokenAgent, req.TokenID, secret); err != nil {
		return nil, err
	}
	if token, ok := m.replica.State().Token(req.TokenID); ok {
		if err := token.CheckMember(req.AgentID, req.Region, req.Labels); err != nil {
			return nil, err
		}
	}
	if err := m.spend("token " + req.TokenID); err != nil {
		return nil, err
	}
	if have, ok := m.replica.State().Agent(req.AgentID); ok && have.Region != req.Region && have.EnrolledRegion != req.Region { // a renewed certificate has the old region
		return nil, api.Errorf(api.CodeConflict, "agent %s is in region %s", req.AgentID, have.Region).
			WithHint("enrol it with --region %s, or under another id", have.Region)
	}
	res, err := m.replica.Propose(r.Context(), state.TypeEnrolAgent, state.EnrolAgent{
		Agent:   api.Agent{ID: req.AgentID, Region: req.Region, Labels: req.Labels, KeyID: keyID, Machine: req.Machine},
		TokenID: req.TokenID, TokenSecretHash: secret,
	})
	if err != nil {
		return nil, err
	}
	enrolled, _ := m.replica.State().Agent(req.AgentID)
	cert, cluster, err := m.Certify(req.CSR, pki.RoleAgent, req.AgentID, enrolled.Region)
	if err != nil {
		return nil, err
	}
	m.audit.Later(r, "agent "+req.AgentID, "enrolled", req.AgentID, "token "+req.TokenID)
	root, _ := m.replica.State().TrustFile("1.root.json")
	telemetry.For(r.Context(), m.log).Info("agent enrolled", telemetry.KeyAgent, req.AgentID, telemetry.KeyRegion, req.Region, "index", res.Index)
	web.Warn(r.Context(), m.replica.UnknownRegion(enrolled.Region, req.AgentID)...)
	return api.EnrolAgentResponse{
		Labels: enrolled.Labels, ClusterID: cluster.ID, Certificate: cert, Authorities: cluster.Authorities,
		Root: root, Nodes: m.nodes.NodesFor(enrolled.Region), Region: enrolled.Region,
	}, nil
}

// EnrolNode admits a node that has a registration token.
func (m *Members) EnrolNode(r *http.Request, req api.EnrolNodeRequest) (any, error) {
	if err := api.CheckID("node id", req.NodeID); err != nil {
		return nil, err
	}
	if err := api.CheckID("region", req.Region); err != nil {
		return nil, err
	}
	keyID, err := pki.CSRKeyID(req.CSR)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the certificate request cannot be used: %v", err)
	}
	secret := pki.HashSecret(req.Secret)
	// The response contains the sealing key, so a repeated request needs a valid token
	// too: a recorded one must not get the key once the token is revoked.
	if err := m.checkToken(r, api.TokenNode, req.TokenID, secret); err != nil {
		return nil, err
	}
	if err := m.checkLevel(&req); err != nil {
		return nil, err
	}
	if !req.NonVoter {
		if err := m.checkNewVoter(req.NodeID, r.RemoteAddr); err != nil {
			return nil, err
		}
	}
	if err := m.spend("token " + req.TokenID); err != nil {
		return nil, err
	}
	if err := m.checkReachable(r.Context(), &req); err != nil {
		return nil, err
	}
	_, err = m.replica.Propose(r.Context(), state.TypePutNode, state.PutNode{
		Node:    api.Node{ID: req.NodeID, Region: req.Region, MeshAddr: req.MeshAddr, KeyID: keyID, NonVoter: req.NonVoter},
		TokenID: req.TokenID, TokenSecretHash: secret,
	})
	if err != nil {
		return nil, err
	}
	cert, cluster, err := m.Certify(req.CSR, pki.RoleNode, req.NodeID, req.Region)
	if err != nil {
		return nil, err
	}
	sealingKey, err := m.sealing.Key(cluster.SealingKey)
	if err != nil {
		return nil, err
	}
	m.audit.Later(r, "node "+req.NodeID, "enrolled", req.NodeID, "token "+req.TokenID)
	telemetry.For(r.Context(), m.log).Info("node enrolled", "enrolled", req.NodeID, "enrolled_region", req.Region)
	return api.EnrolNodeResponse{
		ClusterID: cluster.ID, Certificate: cert, Authorities: cluster.Authorities,
		SealingKey: sealingKey, Nodes: m.nodes.NodesFor(req.Region),
	}, nil
}

// checkLevel refuses a node whose version may be unable to apply the cluster's log. Such a node would stop,
// but stay in the list of nodes.
func (m *Members) checkLevel(req *api.EnrolNodeRequest) error {
	switch level := m.replica.State().Level(); {
	case req.Level < level:
		return api.Errorf(api.CodeConflict, "node %s runs a version that is too old for this cluster", req.NodeID).
			WithHint("install version %s on it, which the cluster runs, and start it again", m.replica.Version)
	case req.Level > level && m.replica.State().LevelOfNode(m.replica.ID) < state.Level:
		return api.Errorf(api.CodeUnavailable, "the cluster has not recorded the upgrade of node %s yet", m.replica.ID).
			WithHint("try again; if it lasts, see redflag health")
	case req.Level > level:
		return api.Errorf(api.CodeConflict, "node %s is newer than some nodes of the cluster, which could send it log entries that it no longer applies", req.NodeID).
			WithHint("first upgrade the nodes that redflag health names, and remove those that are lost with redflag nodes remove; " +
				"or join with their version, and upgrade this node afterwards")
	}
	return nil
}

// checkToken checks a token against the local state, so that callers without a valid
// one cannot fill the Raft log. This node may be a moment behind the one that made the
// token, so it waits for an unknown token, unless the caller's address has sent many
// wrong ones.
func (m *Members) checkToken(r *http.Request, kind api.TokenKind, id string, secretHash []byte) error {
	if err := api.CheckID("token id", id); err != nil {
		return err
	}
	deadline := time.Now()
	if !m.guesses.Spent(r) {
		deadline = deadline.Add(tokenPatience)
	}
	for {
		refusal := m.replica.State().CheckToken(kind, id, secretHash, time.Now())
		if refusal == nil {
			return nil
		}
		if refusal.Code != api.CodeUnauthenticated || time.Now().After(deadline) {
			return refusal
		}
		if !backoff.Sleep(r.Context(), 200*time.Millisecond) {
			return r.Context().Err()
		}
	}
}

// Certify signs a member's certificate with the cluster's CA key, which it decrypts only
// for that.
func (m *Members) Certify(csr []byte, role pki.Role, id, region string) ([]byte, state.Cluster, error) {
	cluster, err := m.replica.Founded()
	if err != nil {
		return nil, cluster, err
	}
	sealer, err := m.sealing.Sealer(cluster.SealingKey)
	if err != nil {
		return nil, cluster, err
	}
	key, err := sealer.Open(cluster.SealedCAKey, replica.SealCA)
	if err != nil {
		return nil, cluster, err
	}
	authority, err := pki.ParseIssuer(cluster.Authorities, key)
	if err != nil {
		return nil, cluster, err
	}
	cert, err := authority.Sign(csr, pki.Identity{ClusterID: cluster.ID, Role: role, ID: id, Region: region},
		replica.CertificateLife(m.replica.State().Settings()), time.Now())
	return cert, cluster, err
}

// ListTokens answers a page of registration tokens, without their secrets.
func (m *Members) ListTokens(r *http.Request, limit int) (any, error) {
	op := access.OperatorOf(r.Context())
	if op.Sight() != nil && op.Role != api.OperatorAdmin {
		return nil, api.Errorf(api.CodeDenied, "within a scope, only admins see enrolment tokens")
	}
	st := m.replica.State()
	var tokens []api.Token
	for after := r.URL.Query().Get("after"); len(tokens) < limit; {
		page := st.TokensAfter(after, limit-len(tokens))
		if len(page) == 0 {
			break
		}
		after = page[len(page)-1].ID
		tokens = append(tokens, slices.DeleteFunc(page, func(t api.Token) bool { return !state.IsTokenInScope(t, op.Sight()) })...)
	}
	return web.NewPage(tokens, limit, func(t api.Token) string { return t.ID }), nil
}

// CreateToken creates a registration token and answers its secret, which is shown once.
func (m *Members) CreateToken(r *http.Request, req api.CreateTokenRequest) (any, error) {
	scope := access.OperatorOf(r.Context()).Scope
	req = state.FillTokenFromScope(req, scope)
	if err := req.Validate(); err != nil {
		return nil, err
	}
	cluster, ok := m.replica.State().Cluster()
	if !ok {
		return nil, api.Errorf(api.CodeUnavailable, "node %s has not caught up with the cluster yet", m.replica.ID)
	}
	authority, err := identity.AuthorityKey(cluster.Authorities)
	if err != nil {
		return nil, err
	}
	once, err := m.guard.Once(r)
	if err != nil {
		return nil, err
	}
	if once == nil {
		once = &access.OnceKey{ID: identity.ShortID(), Secret: pki.NewSecret()}
	}
	id, secret := "t-"+once.ID, once.Secret
	_, err = m.replica.Propose(r.Context(), state.TypeCreateToken, state.NewToken(req, id, pki.HashSecret(secret)))
	if err != nil {
		return nil, err
	}
	token, ok := m.replica.State().Token(id)
	if !ok {
		return nil, api.Errorf(api.CodeUnavailable, "node %s is stopping", m.replica.ID)
	}
	resp := api.CreateTokenResponse{Token: token, Secret: secret, Authority: authority}
	if root, ok := m.replica.State().TrustFile("1.root.json"); ok {
		sum := sha256.Sum256(root)
		resp.RootHash = sum[:]
	}
	if req.Kind != api.TokenAgent {
		return resp, nil
	}
	m.addLines(&resp)
	if scope != nil { // the warnings tell of other scopes and regions
		return resp, nil
	}
	web.Warn(r.Context(), access.OpenLabels([]api.Token{token}, access.Scopes(m.replica.State())...)...)
	web.Warn(r.Context(), m.replica.UnknownRegion(req.Region, "")...)
	return resp, nil
}

// RevokeToken makes a registration token invalid.
func (m *Members) RevokeToken(r *http.Request) (any, error) {
	err := m.replica.Ensure(r.Context(), state.TypeRevokeToken, state.RevokeToken{ID: r.PathValue("id")})
	return nil, err
}
