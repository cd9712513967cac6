package state

import (
	"strings"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

// A session keeps the claims of its token, so that a change of the rules ends it only if its access changes, and so that
// a revocation holds for the rest of a pipeline's run.

// keptClaims is the number of sessions, the newest, that keep their claims. A token can have 32 KiB.
const keptClaims = 2000

// withoutSignature returns an ID token that can still be read, but proves nothing.
func withoutSignature(token string) string { return token[:strings.LastIndex(token, ".")+1] }

// forgetOldClaims drops the claims of the session that is no longer among the newest.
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

// runOf identifies the attempt of a run of GitHub Actions that a token is for. It is "" for any other token.
func runOf(token *idtoken.Token) string {
	if token.Text("run_id") == "" {
		return ""
	}
	return truncate(token.Text("run_id")+"/"+token.Text("run_attempt"), maxSubject)
}

// runsOf returns the runs in which a pipeline has signed in, as far as their sessions have kept their claims.
func (t *tx) runsOf(person string) (runs []string) {
	for _, s := range allRows[Operator](t, keySession) {
		if s.Person != person {
			continue
		}
		token, err := idtoken.Parse(s.IDClaims)
		if err == nil && runOf(token) != "" {
			runs = append(runs, runOf(token))
		}
	}
	return distinctValues(runs)
}

// endChangedSessions ends the sessions that a replaced provider would not give as they are.
func (t *tx) endChangedSessions(before, after *Provider) {
	if !before.takesTokensAs(&after.Provider) {
		t.endSessionsAt(after.Name)
		return
	}
	if equal(before.Rules, after.Rules) {
		return
	}
	for _, s := range allRows[Operator](t, keySession) {
		if s.Provider == after.Name && s.RevokedAt.IsZero() && !after.stillGrants(&s) {
			t.endSession(s)
		}
	}
}

// stillGrants reports whether the rules give a session the role and the scope that it has. Without its claims they do not.
func (p *Provider) stillGrants(s *Operator) bool {
	token, err := idtoken.Parse(s.IDClaims)
	if err != nil {
		return false
	}
	rule, _, ok := p.grant(token)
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
