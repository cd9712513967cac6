package node

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/node/web"
)

// document is the OpenAPI document that a node serves. Fields that it does not describe are
// errors, so that tests find missing ones.
type document struct {
	t        testing.TB
	raw      map[string]any
	compiler *jsonschema.Compiler
}

func (r *running) document() *document {
	r.t.Helper()
	resp, err := http.Get(r.api + "/v1/openapi.json")
	require.NoError(r.t, err)
	defer resp.Body.Close()
	require.Equal(r.t, http.StatusOK, resp.StatusCode)
	require.Equal(r.t, strconv.Itoa(state.Level), resp.Header.Get(protocol.HeaderLevel), "each answer has it, for the CLI")
	raw, err := jsonschema.UnmarshalJSON(resp.Body)
	require.NoError(r.t, err)
	d := &document{t: r.t, raw: raw.(map[string]any), compiler: jsonschema.NewCompiler()}
	for _, s := range d.at("components", "schemas") {
		s.(map[string]any)["additionalProperties"] = false
	}
	require.NoError(r.t, d.compiler.AddResource("mem:///api.json", d.raw))
	return d
}

func (d *document) at(keys ...string) map[string]any {
	at := d.raw
	for _, k := range keys {
		next, ok := at[k].(map[string]any)
		require.True(d.t, ok, "the document has no %q in %v", k, keys)
		at = next
	}
	return at
}

// allows fails the test if a body does not match the schema of the response.
func (d *document) allows(method, path, status, media string, body []byte) {
	d.t.Helper()
	escape := strings.NewReplacer("~", "~0", "/", "~1")
	d.at("paths", path, method, "responses", status, "content", media)
	schema, err := d.compiler.Compile("mem:///api.json#/paths/" + escape.Replace(path) + "/" + method + "/responses/" + status + "/content/" + escape.Replace(media) + "/schema")
	require.NoError(d.t, err)
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	require.NoError(d.t, err)
	require.NoError(d.t, schema.Validate(v), "%s %s answered %s", method, path, body)
}

// answer is the status and the header of a response.
type answer struct {
	StatusCode int
	Header     http.Header
}

// ask sends a request as the first operator, and returns the response and its body.
func (r *running) ask(method, path string, in any) (answer, []byte) {
	r.t.Helper()
	var sent []byte
	if in != nil {
		var err error
		sent, err = json.Marshal(in)
		require.NoError(r.t, err)
	}
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.api+path, bytes.NewReader(sent))
	require.NoError(r.t, err)
	r.operator.Key.Authorize(req, sent, time.Now())
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	return answer{StatusCode: resp.StatusCode, Header: resp.Header}, b
}

// Every route of the operator API is described in the OpenAPI document and, if it changes
// something, in the audit log. The test needs no running node.
func TestEveryRouteIsDocumented(t *testing.T) {
	t.Parallel()
	for _, r := range (&Node{}).routes() {
		require.NotZero(t, r.Caller, "%s: who may call it?", r.Pattern)
		if !r.Caller.OnAPI() {
			continue
		}
		require.NotEmpty(t, r.Doc.ID, "%s has no operationId", r.Pattern)
		require.NotEmpty(t, r.Doc.Summary, "%s has no summary", r.Pattern)
		changes := !strings.HasPrefix(r.Pattern, "GET ")
		_, _, ok := state.RequestRule(r.Pattern)
		require.True(t, ok || r.Caller == web.Anybody || !changes, "add %s to the requests of consensus/state", r.Pattern)
		if ok || changes || r.Caller != web.Operators && r.Caller != web.Anybody {
			require.NotContains(t, api.AuditRecord{Action: r.Pattern}.Words(), "/v1/", "add %s to the words of the audit log", r.Pattern)
		}
	}
}

// TestDocumentIsUsable checks what client generators and readers need.
func TestDocumentIsUsable(t *testing.T) {
	t.Parallel()
	b, err := openapiDocument((&Node{}).routes())
	require.NoError(t, err)
	var document struct {
		Servers []struct{ URL string }
		Paths   map[string]map[string]struct {
			OperationID, Summary string
			Parameters           []struct{ Name, Description string }
			Responses            map[string]any
		}
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct{ Enum, Examples []string }
			}
		}
	}
	require.NoError(t, json.Unmarshal(b, &document))
	require.Equal(t, "/", document.Servers[0].URL)
	ids := map[string]string{}
	for path, methods := range document.Paths {
		for method, op := range methods {
			where := method + " " + path
			require.NotEmpty(t, op.OperationID, where)
			require.Empty(t, ids[op.OperationID], where)
			ids[op.OperationID] = where
			require.NotEmpty(t, op.Summary, where)
			for _, p := range op.Parameters {
				require.NotEmpty(t, p.Description, "%s: %s", where, p.Name)
			}
			if strings.Contains(path, "{") {
				require.Contains(t, op.Responses, "404", where)
			}
		}
	}
	command := document.Components.Schemas["Command"].Properties
	require.Contains(t, command["state"].Enum, string(api.StateTimedOut))
	require.Contains(t, command["kind"].Examples, string(api.KindScan))
	require.Contains(t, document.Components.Schemas["Rollout"].Properties["state"].Enum, string(api.RolloutHalted))
}

// The responses of a node match the OpenAPI document in every field.
func TestAnswersMatchTheDocument(t *testing.T) {
	t.Parallel()
	r := busy(t)
	d := r.document()
	require.Equal(t, "3.1.0", d.raw["openapi"])
	r.token(agentToken)
	r.set(map[api.SettingKey]string{api.SettingDebug: "true"})
	for _, path := range []string{
		"/v1/cluster/health", "/v1/logs", "/v1/metrics/updates", "/v1/nodes", "/v1/agents", "/v1/agent-counts",
		"/v1/artifacts", "/v1/rollouts", "/v1/commands", "/v1/settings", "/v1/settings/explain?agent=a0", "/v1/settings/history",
		"/v1/patches", "/v1/patches/agents", "/v1/tokens", "/v1/trust", "/v1/ca", "/v1/operators", "/v1/operators/self", "/v1/audit",
	} {
		resp, b := r.ask(http.MethodGet, path, nil)
		require.Equal(t, http.StatusOK, resp.StatusCode, "%s: %s", path, b)
		path, _, _ = strings.Cut(path, "?")
		d.allows("get", path, "200", "application/json", b)
	}
	for path, one := range map[string]string{"/v1/agents/{id}": "a0", "/v1/agents/{id}/history": "a0", "/v1/rollouts/{id}": "r0", "/v1/commands/{id}": "r0:a0"} {
		_, b := r.ask(http.MethodGet, strings.Replace(path, "{id}", one, 1), nil)
		d.allows("get", path, "200", "application/json", b)
	}
	resp, b := r.ask(http.MethodGet, "/v1/rollouts/none", nil)
	require.Equal(t, http.StatusNotFound, resp.StatusCode)
	require.Equal(t, "application/problem+json", resp.Header.Get("Content-Type"))
	d.allows("get", "/v1/rollouts/{id}", "default", "application/problem+json", b)
	var p api.Problem
	require.NoError(t, json.Unmarshal(b, &p))
	require.Equal(t, "urn:redflag:problem:not_found", p.Type)
	require.Equal(t, p.Message, p.Detail)
	require.True(t, api.ValidCorrelationID(p.CorrelationID))
}
