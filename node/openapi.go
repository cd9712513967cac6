package node

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"redflag/node/web"
)

// signatureDescription says how to sign a request, see api.OperatorKey.
const signatureDescription = "The header is: Redflag OPERATOR TIME ID DIGEST SIGNATURE. TIME is in Unix seconds, ID a random text " +
	"that no other request has, DIGEST the SHA-256 of the body in hex (of an empty body for uploads). SIGNATURE is " +
	"the Ed25519 signature, in unpadded base64url, of these eight texts, joined by newlines: \"redflag request\", the ID of the " +
	"cluster, OPERATOR, TIME, ID, the method, the path with the query, DIGEST. The key in a credential file is rfk.CLUSTER.OPERATOR.SECRET, " +
	"where only OPERATOR may contain dots. The seed of the Ed25519 key is the SHA-256 of \"redflag operator key\", a newline and SECRET."

// serveDocument returns a handler that answers with the OpenAPI document of the routes.
func serveDocument(routes []web.Route) web.Handler {
	document := sync.OnceValues(func() ([]byte, error) { return openapiDocument(routes) })
	return func(*http.Request) (any, error) {
		b, err := document()
		return web.Raw{ContentType: "application/json", Body: b}, err
	}
}

// openapiDocument describes the routes of the operator API.
func openapiDocument(routes []web.Route) ([]byte, error) {
	d := newSchemas()
	paths := map[string]map[string]any{}
	for _, r := range routes {
		if !r.Caller.OnAPI() {
			continue
		}
		method, path, _ := strings.Cut(r.Pattern, " ")
		if paths[path] == nil {
			paths[path] = map[string]any{}
		}
		paths[path][strings.ToLower(method)] = d.operation(method, path, r)
	}
	return json.MarshalIndent(map[string]any{
		"openapi": "3.1.0",
		"info": map[string]any{
			"title": "RedFlag", "version": "1",
			"description": "The operator API of a RedFlag cluster. Every node serves it. Errors are problem details (RFC 9457).",
		},
		"servers": []any{map[string]any{"url": "/", "description": "the node that serves this document"}},
		"paths":   paths,
		"components": map[string]any{
			"schemas": d.named,
			"securitySchemes": map[string]any{
				"token":     map[string]any{"type": "http", "scheme": "bearer", "description": "An API token, for programs that cannot sign"},
				"signature": map[string]any{"type": "http", "scheme": "redflag", "description": signatureDescription},
			},
		},
		"security": []any{map[string]any{"signature": []any{}}, map[string]any{"token": []any{}}},
	}, "", " ")
}

var pathParameter = regexp.MustCompile(`\{([a-z0-9]+)\}`)

func content(media string, schema any) map[string]any {
	return map[string]any{media: map[string]any{"schema": schema}}
}
