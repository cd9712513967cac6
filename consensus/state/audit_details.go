package state

import (
	"cmp"
	"strings"
)

// The details of audit records are part of the replicated state, so a change to their format needs a new level.

// The maximum lengths of a scope and of a token's claim in an audit record, in bytes. They leave room for the
// record's other fields.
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
		jsonField("scope", truncateWithEllipsis(scope, maxAuditedScope)),
	}
	fields = append(fields, a.auditedClaims()...)
	return truncate("{"+strings.Join(fields, ",")+"}", maxDetail)
}

// auditedClaims returns the claims of an ID token that identify the CI run or the person, as JSON fields for the
// audit log. Where two claim names are tried, GitHub uses the first and GitLab the second.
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
			fields = append(fields, jsonField(f.name, truncateWithEllipsis(f.value, maxAuditedClaim)))
		}
	}
	return fields
}

// rolloutAuditFields returns extra JSON fields for the audit record of a new rollout: its reason, and its creator's
// scope. The caller puts these fields before the request body, so that they survive when the record is truncated.
func (t *tx) rolloutAuditFields(e *CreateRollout) (fields []string) {
	if e.Reason != "" {
		fields = append(fields, jsonField("reason", e.Reason))
	}
	repeats := e.RollbackOf != "" || e.RetryOf != "" // rollbacks and retries have no selector for the scope to narrow
	if t.by.Scope != nil && !repeats {
		fields = append(fields, jsonField("within", truncateWithEllipsis(t.by.Scope.String(), maxAuditedScope)))
	}
	return fields
}

// prependJSONFields inserts fields at the start of a JSON object, and truncates the result to maxDetail bytes.
func prependJSONFields(fields []string, object string) string {
	return truncate("{"+strings.Join(fields, ",")+","+strings.TrimPrefix(strings.TrimSpace(object), "{"), maxDetail)
}

func jsonField(name, value string) string { return quoteJSON(name) + ":" + quoteJSON(value) }

// truncateWithEllipsis truncates s to limit bytes, and appends "…" if it has removed anything.
func truncateWithEllipsis(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return truncate(s, limit) + "…"
}
