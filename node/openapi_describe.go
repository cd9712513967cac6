package node

import (
	_ "embed" // for fieldComments
	"net/http"
	"reflect"
	"strings"
	"sync"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// fieldComments has a line for each described field: its fieldKey, a tab and its comment. make reference writes it.
//
//go:embed openapi_fields.txt
var fieldComments string

var fieldDescriptions = sync.OnceValue(func() map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(fieldComments) {
		key, description, _ := strings.Cut(line, "\t")
		out[key] = strings.TrimSpace(description)
	}
	return out
})

// fieldKey returns a name such as api.Agent.ID.
func fieldKey(t reflect.Type, field string) string {
	name, _, _ := strings.Cut(t.String(), "[")
	return name + "." + field
}

// credentialsFor returns the security requirements of a route, and the same in words.
func credentialsFor(method string, r web.Route) (security []any, description string) {
	if r.Caller == web.Anybody {
		return []any{}, "Needs no credential."
	}
	security = []any{map[string]any{"signature": []any{}}}
	role := leastRole(method, r)
	if role == api.OperatorAdmin {
		return security, "Needs the signature of an admin. No API token is an admin."
	}
	return append(security, map[string]any{"token": []any{}}), "Needs a signature or an API token with at least the role " + string(role) + "."
}

// leastRole returns the lowest role that the guard admits to a route.
func leastRole(method string, r web.Route) api.OperatorRole {
	role, _, ruled := state.RequestRule(r.Pattern)
	switch {
	case r.Caller == web.Admins:
		return api.OperatorAdmin
	case r.Caller == web.Runners:
		return api.OperatorRuns
	case method == http.MethodGet:
		return api.OperatorViewer
	case ruled:
		return role
	default:
		return api.OperatorAdmin
	}
}
