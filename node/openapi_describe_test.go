package node

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/node/web"
)

func TestEveryFieldHasADescription(t *testing.T) {
	t.Parallel()
	d := start(t).document()
	var missing []string
	for name := range d.at("components", "schemas") {
		for field := range d.at("components", "schemas", name, "properties") {
			if d.at("components", "schemas", name, "properties", field)["description"] == nil {
				missing = append(missing, name+"."+field)
			}
		}
	}
	require.Empty(t, missing, "give these fields a comment, then run make reference")
}

func TestRoutesOfAdminsOfferNoToken(t *testing.T) {
	security, _ := credentialsFor(http.MethodPatch, web.Route{Pattern: "PATCH /v1/settings", Caller: web.Operators})
	require.Equal(t, []any{map[string]any{"signature": []any{}}}, security)
	security, _ = credentialsFor(http.MethodGet, web.Route{Pattern: "GET /v1/settings", Caller: web.Operators})
	require.Len(t, security, 2)
}
