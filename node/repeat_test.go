package node

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/publish"
	"redflag/trust/signing" //nolint:depguard // the test plays the operator
)

// changesAudited returns the audit records of the first admin. Records wait in a queue, so it waits for that of a refusal.
func (r *running) changesAudited(t *testing.T, mark string) []api.AuditRecord {
	t.Helper()
	require.Regexp(t, "^404 ", answerTo(t, r.operator, http.MethodDelete, "/v1/tokens/"+mark, ""))
	var records []api.AuditRecord
	require.True(t, eventually(func() bool {
		records = r.node.replica.State().AuditLog(0, 1000)
		return slices.ContainsFunc(records, func(a api.AuditRecord) bool { return a.Target == "/v1/tokens/"+mark })
	}))
	return slices.DeleteFunc(records, func(a api.AuditRecord) bool { return a.Who != api.Founder })
}

// Every change is in the audit log, so a request without a record has changed nothing.
func TestSecondTimeChangesNothing(t *testing.T) {
	t.Parallel()
	r := start(t)
	objects := r.objectsOf(t, "acme", 1)
	r.as(api.OperatorRuns, "sam", nil)
	provider := r.letIn()
	setting := func(values string) scopedChange {
		return scopedChange{pattern: "PATCH /v1/settings", body: `{"layer":"label:site=@-shop","values":{` + values + `}}`}
	}
	script := []scopedChange{
		{pattern: "POST /v1/events/{id}/acknowledge", id: "#event"},
		{pattern: "POST /v1/events/{id}/resolve", id: "#event"},
		{pattern: "POST /v1/rollouts", body: `{"id":"scan","kind":"scan","selector":{"all":true}}`},
		{pattern: "POST /v1/rollouts/{id}/pause", id: "scan", body: "{}"},
		{pattern: "POST /v1/commands/{id}/cancel", id: "scan:@-2"},
		{pattern: "POST /v1/rollouts/{id}/cancel", id: "scan"},
		{pattern: "POST /v1/rollouts", body: `{"id":"tool","kind":"install","artifact":"@-tool","version":"1","selector":{"agents":["@-2"]}}`},
		{pattern: "POST /v1/rollouts/{id}/pause", id: "tool", body: "{}"},
		{pattern: "POST /v1/rollouts/{id}/cancel", id: "tool"},
		{pattern: "PATCH /v1/agents/{id}/labels", id: "@-1", body: `{"set":{"ring":"canary"}}`},
		{pattern: "PATCH /v1/agents/{id}/labels", id: "@-1", body: `{"remove":["ring"]}`},
		{pattern: "PUT /v1/agents/{id}/region", id: "@-1", body: `{"region":"north"}`},
		setting(`"maintenance.windows":"daily 02:00-05:00"`),
		setting(`"maintenance.freeze":"2099-12-24"`),
		setting(`"maintenance.freeze":""`),
		setting(`"site.monthly_limit":"1GiB"`),
		{pattern: "POST /v1/acceptances", body: `{"packages":["x"],"selector":{"agents":["@-1"]},"reason":"x","until":"#until"}`},
		{pattern: "DELETE /v1/acceptances/{id}", id: "#acceptance"},
		{pattern: "DELETE /v1/tokens/{id}", id: "#token"},
		{pattern: "DELETE /v1/operators/{id}", id: "sam"},
		{pattern: "POST /v1/agents/{id}/revoke", id: "@-3"},
	}
	before := len(r.changesAudited(t, "before"))
	require.NoError(t, provider.put(r.operator))
	var want, got []string
	for _, line := range script {
		for range 2 {
			require.Regexp(t, "^20", line.send(t, r.operator, objects), line.pattern)
		}
		want = append(want, line.pattern)
	}
	records := r.changesAudited(t, "after")
	for _, record := range records[before : len(records)-1] {
		got = append(got, record.Action)
	}
	require.Equal(t, want, got)
}

// publisher creates the root of trust, and returns a function that signs and publishes a version of app.
func (r *running) publisher(t *testing.T) func(version string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	keys, err := publish.InitTrust(t.Context(), r.operator, dir, signing.Plan{}, signing.Options{})
	require.NoError(t, err)
	p := &publish.Publisher{Client: r.operator, Keys: keys, Dir: dir}
	file := filepath.Join(t.TempDir(), "app")
	return func(version string) {
		require.NoError(t, os.WriteFile(file, []byte(version), 0o600))
		_, err := p.File(t.Context(), file, "app", version, nil)
		require.NoError(t, err)
	}
}

func TestSecondPublicationAddsNoRecord(t *testing.T) {
	t.Parallel()
	r := start(t)
	release := r.publisher(t)
	release("1")
	first := r.changesAudited(t, "first")
	release("1")
	require.Len(t, r.changesAudited(t, "again"), len(first)+1, "only the mark")
	release("2")
	require.Len(t, r.changesAudited(t, "next"), len(first)+4, "two marks, an upload and a publication")
}
