package state

import (
	"cmp"
	"strings"
)

// The details of audit records are part of the replicated state: a change needs a new level.

// The largest lengths in a record, in bytes, which leave room for its other fields.
const (
	maxAuditedScope = 200
	maxAuditedClaim = 64
)

// signInDetail returns the JSON object that describes a sign-in.
func (t *tx) signInDetail(a *admission) string {
	scope := "all"
	if a.session.Scope != nil {
		scope = a.session.Scope.String()
	}
	fields := []string{
		jsonField("role", string(a.session.Role)), jsonField("sub", a.session.Subject), jsonField("name", truncate(a.claimedName, maxID)),
	}
	if t.uses(levelPeople) {
		fields = append(fields, jsonField("scope", abridged(scope, maxAuditedScope)))
		fields = append(fields, a.auditedClaims()...)
	} else {
		fields = append(fields, jsonField("scope", scope))
	}
	return truncate("{"+strings.Join(fields, ",")+"}", maxDetail)
}

// auditedClaims returns the fields that tell runs and people apart. Of two claims, the first is GitHub's, the second GitLab's.
func (a *admission) auditedClaims() (fields []string) {
	claim := a.token.Text
	for _, f := range []struct{ name, value string }{
		{"run", cmp.Or(claim("run_id"), claim("pipeline_id"))},
		{"attempt", claim("run_attempt")},
		{"job", claim("job_id")},
		{"commit", claim("sha")},
		{"actor", cmp.Or(claim("actor"), claim("user_login"))},
		{"email", claim("email")},
	} {
		if f.value != "" {
			fields = append(fields, jsonField(f.name, abridged(f.value, maxAuditedClaim)))
		}
	}
	return fields
}

// rolloutFields returns what the record of a rollout has before the request, where it is not cut off.
func (t *tx) rolloutFields(e *CreateRollout) (fields []string) {
	if e.Reason != "" && t.uses(LevelAccess) {
		fields = append(fields, jsonField("reason", e.Reason))
	}
	repeats := e.RollbackOf != "" || e.RetryOf != "" // such a request has no selector
	if t.by.Scope != nil && !repeats && t.uses(levelPeople) {
		fields = append(fields, jsonField("within", abridged(t.by.Scope.String(), maxAuditedScope)))
	}
	return fields
}

// withFieldsFirst returns the beginning of a JSON object, with more fields before its own.
func withFieldsFirst(fields []string, object string) string {
	return truncate("{"+strings.Join(fields, ",")+","+strings.TrimPrefix(strings.TrimSpace(object), "{"), maxDetail)
}

func jsonField(name, value string) string { return quoted(name) + ":" + quoted(value) }

// abridged truncates s to limit bytes, and marks the cut.
func abridged(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return truncate(s, limit) + "…"
}
