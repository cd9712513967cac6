package state

import (
	"strings"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

// A session keeps the claims of its ID token. A change to the provider's rules then ends only the sessions whose
// access changes, and a revocation can cover the rest of a CI run.

// keptClaims is how many of the newest sessions keep the claims of their ID token. It is limited because a token can
// have 32 KiB.
const keptClaims = 2000

// withoutSignature returns an ID token that can still be read, but proves nothing.
func withoutSignature(token string) string { return token[:strings.LastIndex(token, ".")+1] }

// forgetOldClaims deletes the stored ID token claims of one sign-in session: the session that has just dropped out of
// the newest keptClaims sessions.
func (t *tx) forgetOldClaims() {
	var head sessionHead
	t.get(keySessionHead, &head)
	var id string
	if head.Number <= keptClaims || !t.get(sessionOrderKey(head.Number-keptClaims), &id) {
		return
	}
	var s Operator
	if t.get(idKey(keySession, id), &s) && s.IDClaims != "" {
		s.IDClaims = ""
		t.put(idKey(keySession, id), s)
	}
}

// ciRunID returns "RUN/ATTEMPT" for an ID token from GitHub Actions, and "" for any other token.
func ciRunID(token *idtoken.Token) string {
	if token.Text("run_id") == "" {
		return ""
	}
	return truncate(token.Text("run_id")+"/"+token.Text("run_attempt"), maxSubject)
}

// ciRunsOf returns the IDs of the CI runs that have signed in under the name person. It finds a run only if the run's
// session still has the claims of its ID token.
func (t *tx) ciRunsOf(person string) (runs []string) {
	for _, s := range allRows[Operator](t, keySession) {
		if s.Person != person {
			continue
		}
		token, err := idtoken.Parse(s.IDClaims)
		if err == nil && ciRunID(token) != "" {
			runs = append(runs, ciRunID(token))
		}
	}
	return distinctValues(runs)
}

// endChangedSessions ends the sessions whose access changes when an identity provider's configuration is replaced.
func (t *tx) endChangedSessions(before, after *Provider) {
	if !before.acceptsSameTokensAs(&after.Provider) {
		t.endProviderSessions(after.Name)
		return
	}
	if equalEncoded(before.Rules, after.Rules) {
		return
	}
	for _, s := range allRows[Operator](t, keySession) {
		if s.Provider == after.Name && s.RevokedAt.IsZero() && !after.stillGrants(&s) {
			t.endSession(s)
		}
	}
}

// stillGrants reports whether the provider's rules still give a session its role and scope. It is false if the
// session's claims are no longer stored.
func (p *Provider) stillGrants(s *Operator) bool {
	token, err := idtoken.Parse(s.IDClaims)
	if err != nil {
		return false
	}
	rule, _, ok := p.grantAccess(token)
	if p.ViewerClientID != "" && token.Client() == p.ViewerClientID {
		rule.Role = api.OperatorViewer
	}
	if !ok || rule.Role != s.Role {
		return false
	}
	if rule.Scope == nil || s.Scope == nil {
		return rule.Scope == s.Scope
	}
	return rule.Scope.Contains(*s.Scope) && s.Scope.Contains(*rule.Scope)
}
