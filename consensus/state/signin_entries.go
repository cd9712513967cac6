package state

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"errors"
	"maps"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

// tokenAge is how far the time at which an ID token was issued may be from the time of the log.
const tokenAge = 15 * time.Minute

// maxSubject is the largest length of a subject, in bytes, as OpenID Connect has it.
const maxSubject = 255

// SignIn registers a key as a sign-in session. Every node verifies the ID token, and that it was issued for this key,
// so no single node has to be trusted. Repeating it is accepted.
type SignIn struct {
	Request api.SignInRequest `cbor:"1,keyasint"`
	// Node is the node that received the request, and From is the client's address. The receiving node supplies both
	// fields for the audit log.
	Node string `cbor:"2,keyasint"`
	From string `cbor:"3,keyasint,omitempty"`
}

func (SignIn) entryType() EntryType { return TypeSignIn }

func (e SignIn) apply(t *tx) []*api.Error {
	a, err := evaluateSignIn(t.get, &e.Request, t.now)
	if err != nil {
		t.auditRefusal("node "+e.Node, "POST /v1/sign-in", TypeSignIn, err.Code)
		return singleResult(err)
	}
	if a.known {
		return singleResult(nil)
	}
	t.addSession(&a)
	t.forgetOldClaims()
	s := &a.session
	return singleResult(t.appendAuditRecord(api.AuditRecord{
		Who: s.ID, Action: "signed in", Target: s.Provider, Detail: t.signInDetail(&a), From: truncateForAudit(e.From), Node: truncateForAudit(e.Node), Signed: true,
	}))
}

// CheckSignIn returns the session that a sign-in request would create at the time now, or the error with which SignIn
// would refuse the request. The error has CodeStale if the token's signing key is unknown. It has CodeDenied only if
// the token is genuine. Nodes call CheckSignIn before they propose a SignIn, so that strangers cannot fill the log.
func (m *Machine) CheckSignIn(r *api.SignInRequest, now time.Time) (api.Operator, *api.Error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a, err := evaluateSignIn(m.readLocked, r, now)
	return a.session.Operator, err
}

// admission is the result of a valid sign-in: the session, and the token that it came from.
type admission struct {
	session     Operator
	known       bool // the session exists already
	issuer      string
	claimedName string
	token       *idtoken.Token
}

// evaluateSignIn verifies a sign-in request, and returns the session that it would create. It changes nothing.
func evaluateSignIn(get getter, r *api.SignInRequest, now time.Time) (a admission, _ *api.Error) {
	var p Provider
	var c Cluster
	if !get(keyCluster, &c) || !get(idKey(keyProvider, r.Provider), &p) {
		return a, errNoProvider(r.Provider)
	}
	token, err := p.verifyIDToken(r.Token, now)
	if err != nil {
		return a, err
	}
	viewer, err := p.checkBinding(token, c.ID, r.PublicKey)
	if err != nil {
		return a, err
	}
	rule, err := p.ruleFor(token)
	if err != nil {
		return a, err
	}
	if viewer {
		rule.Role = api.OperatorViewer
	}
	issued := token.Time("iat")
	a.issuer = p.Issuer
	a.claimedName = cmp.Or(token.Text("preferred_username"), token.Text("email"), token.Text("sub"))
	a.token = token
	who := personOf(get, p.Issuer, token.Subject(), a.claimedName)
	a.session = Operator{PublicKey: r.PublicKey, Person: who.ID, Operator: api.Operator{
		ID: who.ID + "+" + token.ID(), Role: rule.Role, Scope: rule.Scope, ScopeOnly: rule.Scope != nil,
		CreatedAt: issued, ExpiresAt: p.sessionEnd(token, now), Provider: p.Name, Subject: token.Subject(),
	}}
	if p.Extended {
		a.session.IDClaims = withoutSignature(r.Token)
	}
	if err := who.checkRevoked(token); err != nil {
		return a, err
	}
	have := loadSigner(get, a.session.ID)
	a.known = have.ID != ""
	switch {
	case a.known && bytes.Equal(have.PublicKey, r.PublicKey) && have.RevokedAt.IsZero():
		a.session = have
	case a.known || p.mayBeReplay(get, token):
		return a, api.Errorf(api.CodeDenied, "this token of %s was used before, or is too old to tell", who.ID).WithHint("sign in again, with a new token")
	}
	return a, nil
}

// checkRevoked refuses an ID token that was issued before the person's last revocation, or for a revoked CI run.
func (p *personRow) checkRevoked(token *idtoken.Token) *api.Error {
	switch {
	case slices.Contains(p.RevokedRuns, ciRunID(token)):
		return api.Errorf(api.CodeDenied, "%s was revoked during this run", p.ID).WithHint("ask an admin why, before you start it again")
	case !token.Time("iat").After(p.NotBefore):
		return api.Errorf(api.CodeDenied, "%s was revoked after this token was issued", p.ID)
	}
	return nil
}

// mayBeReplay reports whether an ID token is too old to prove that it is unused. Such a token may have created a
// session that the state has since deleted, or has lost in a restore.
func (p *Provider) mayBeReplay(get getter, token *idtoken.Token) bool {
	var head sessionHead
	get(keySessionHead, &head)
	issued := token.Time("iat")
	if !issued.After(head.Forgotten) {
		return true
	}
	return p.acceptsUntilExpiry(token) && issued.Before(lastRestore(get).At)
}

func errBadToken(format string, args ...any) *api.Error {
	return api.Errorf(api.CodeUnauthenticated, format, args...)
}

// verifyIDToken parses an ID token, and checks that the provider has signed the token and that the token is recent
// enough.
func (p *Provider) verifyIDToken(text string, now time.Time) (*idtoken.Token, *api.Error) {
	token, err := idtoken.Parse(text)
	if err != nil {
		return nil, errBadToken("%v", err).WithHint("let the identity provider sign with RS256 or ES256, and send only the groups that the rules need")
	}
	if issuer := token.Text("iss"); issuer != p.Issuer {
		return nil, errBadToken("the token is of the issuer %.200q, which is not that of the identity provider %s", issuer, p.Name).
			WithHint("if each client has its own issuer, an admin sets a second provider with only --viewer-client-id")
	}
	switch err := token.Verify(p.AcceptedKeys()); {
	case errors.Is(err, idtoken.ErrUnknownKey):
		return nil, api.Errorf(api.CodeStale, "%v: %.100q", err, token.KeyID).
			WithHint("try again in five minutes; if it stays so, an admin looks at redflag provider list, and repeats redflag provider set")
	case err != nil:
		return nil, errBadToken("%v", err)
	}
	if err := p.checkAge(token, now); err != nil {
		return nil, err
	}
	if subject := token.Subject(); subject == "" || len(subject) > maxSubject {
		return nil, errBadToken("the token has no subject of up to %d bytes", maxSubject)
	}
	return token, nil
}

// acceptsUntilExpiry reports whether an ID token is accepted until it expires, and not only shortly after it was
// issued. This exception is for CI tokens that are not bound to a key, because a job gets such a token at its start
// and cannot get another.
func (p *Provider) acceptsUntilExpiry(token *idtoken.Token) bool {
	return p.Extended && p.Kind == api.ProviderUnbound && token.Time("iat").After(p.TheftAt)
}

// checkAge refuses a token that has expired, or whose time of issue is too far from now.
func (p *Provider) checkAge(token *idtoken.Token, now time.Time) *api.Error {
	issued := token.Time("iat")
	age := now.Sub(issued)
	fresh := age.Abs() <= tokenAge || (age > 0 && p.acceptsUntilExpiry(token))
	if fresh && now.Before(token.Time("exp")) {
		return nil
	}
	err := errBadToken("the token has expired or is not fresh: it was issued at %s, and here it is %s", issued.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	switch {
	case p.Kind != api.ProviderUnbound || age < 0:
		return err.WithHint("sign in again, and check the clocks of the nodes")
	case p.Extended:
		return err.WithHint("run the job again; its token lasts as long as its timeout")
	}
	return err.WithHint("sign in at the start of the job, or ask an admin to repeat redflag provider set")
}

// sessionEnd returns when a session that begins now expires. Normally the session's duration counts from when the
// token was issued. If the token is accepted until it expires, the duration counts from now instead. That later start
// never extends the session beyond the token's expiry.
func (p *Provider) sessionEnd(token *idtoken.Token, now time.Time) time.Time {
	end := token.Time("iat").Add(time.Duration(p.Session))
	if !p.acceptsUntilExpiry(token) {
		return end
	}
	if expires := token.Time("exp"); expires.After(end) {
		end = expires
	}
	if full := now.Add(time.Duration(p.Session)); full.Before(end) {
		return full
	}
	return end
}

// checkBinding refuses an ID token that was not issued for this cluster and this key. viewer is true if the token is
// for the nodes' read-only web pages.
func (p *Provider) checkBinding(token *idtoken.Token, cluster string, key []byte) (viewer bool, _ *api.Error) {
	if len(key) != ed25519.PublicKeySize {
		return false, errBadToken("the request has no key")
	}
	binding := api.KeyBinding(cluster, key)
	switch p.Kind {
	case api.ProviderUnbound:
		if token.Text("aud") != cluster {
			return false, errBadToken("the token is not for this cluster").WithHint("give it the audience %s", cluster)
		}
		return false, nil
	case api.ProviderJobs:
		if token.Text("aud") == binding {
			return false, nil
		}
	case api.ProviderPeople:
		client := token.Client()
		if client == "" || (client != p.ClientID && client != p.ViewerClientID) {
			return false, errBadToken("the token is for the client %.100q, which is not one of the identity provider %s", client, p.Name)
		}
		if token.Text("nonce") == binding {
			return client != p.ClientID, nil
		}
	}
	return false, errBadToken("the token was issued for another key or another cluster")
}

// ruleFor returns the role and the scope that the provider's rules grant to an ID token. If no rule matches, the
// error lists the token's claims.
func (p *Provider) ruleFor(token *idtoken.Token) (api.ProviderRule, *api.Error) {
	if rule, _, ok := p.grantAccess(token); ok {
		return rule, nil
	}
	received := map[string]bool{"sub": true}
	for _, rule := range p.Rules {
		for claim := range rule.Claims {
			received[claim] = true
		}
	}
	hint := "show this to an admin, who adds you to a group or adds a rule"
	if received["email"] && token.Text("email_verified") != "true" {
		hint += "; the identity provider has not verified the email address, so it does not count"
	}
	return api.ProviderRule{}, api.Errorf(api.CodeDenied, "no rule of the identity provider %s fits these claims: %s", p.Name, token.Describe(slices.Sorted(maps.Keys(received)))).WithHint("%s", hint)
}

// SignOut ends a session.
type SignOut struct {
	ID string `cbor:"1,keyasint"`
}

func (SignOut) entryType() EntryType { return TypeSignOut }

func (e SignOut) apply(t *tx) []*api.Error {
	var s Operator
	if !t.get(idKey(keySession, e.ID), &s) {
		return singleResult(api.Errorf(api.CodeConflict, "%.128s has not signed in, but has a key", e.ID).WithHint("an admin ends it with redflag operator revoke"))
	}
	t.endSession(s)
	return singleResult(nil)
}
