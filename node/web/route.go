package web

import (
	"context"
	"net/http"

	"redflag/api"
)

// Route is one route of a node, with its access rules, limits and documentation.
type Route struct {
	Pattern string // method and path, as for http.ServeMux
	Caller  Caller
	Sight   Sight // only for the operator API
	Handler Handler
	Doc     Doc // only for the operator API
	// MaxBody is the maximum body size in bytes, if it differs from the default for these callers.
	MaxBody int64
	// Streams turns off the body limit, because the handler enforces its own limit.
	Streams bool
	// Basic accepts an API token as the password of basic authentication, for feed readers. It is
	// only for routes that change nothing, because browsers resend such a password automatically.
	Basic bool
}

// Caller says who may call a route, and on which port. The requests in consensus/state define which
// operators may request a change, because every node checks that permission.
type Caller int

// The callers of the mesh port, and those of the operator API.
const (
	Strangers Caller = iota + 1 // without a certificate
	Agents
	Members // agents and nodes
	Nodes

	Anybody // without a key or token
	Operators
	Runners // operators who may start rollouts; required even for reading
	Admins  // admins only, even for reading
)

// OnAPI reports whether these callers use the operator API.
func (c Caller) OnAPI() bool { return c >= Anybody }

// Doc documents a route in the OpenAPI document. In and Out are zero values of the types of the
// request and response bodies.
type Doc struct {
	ID      string // operationId, the name of the call in generated clients
	Summary string
	In, Out any
	Upload  bool     // the request body is a file
	Query   []string // names of parameters
	Media   string   // media type of a response that is not JSON
	ETag    bool     // has an ETag; changes accept If-Match
	Once    bool     // accepts an Idempotency-Key
}

// Paged returns the query parameters of a listing: the paging parameters, followed by more.
func Paged(more ...string) []string { return append([]string{"limit", "after"}, more...) }

// On returns a route without documentation, for the mesh port.
func On(pattern string, c Caller, h Handler) Route {
	return Route{Pattern: pattern, Caller: c, Handler: h}
}

// Route returns the handler of a route that admits its callers with h.
func (srv *Server) Route(r Route, h Handler) http.Handler {
	next := srv.Serve(r.limit(), func(req *http.Request) (any, error) {
		if !r.Caller.OnAPI() && r.Caller != Nodes {
			req = req.WithContext(context.WithValue(req.Context(), lenientKey{}, true))
		}
		return h(req)
	})
	if !r.Basic {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="RedFlag"`)
		if _, token, ok := req.BasicAuth(); ok {
			req = req.Clone(req.Context())
			req.Header.Set("Authorization", "Bearer "+token)
		}
		next.ServeHTTP(w, req)
	})
}

// limit returns the size of the largest body that the route accepts, in bytes.
func (r *Route) limit() int64 {
	switch {
	case r.Streams:
		return 0
	case r.MaxBody > 0:
		return r.MaxBody
	case r.Caller == Agents:
		return MaxPollBody
	case r.Caller == Members || r.Caller == Nodes || r.Caller == Operators:
		return api.MaxBody
	default:
		return MaxSmallBody
	}
}
