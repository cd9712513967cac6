package node

import (
	"net/http"
	"slices"
	"strconv"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/wire/protocol"
	"redflag/node/dashboard"
	"redflag/node/web"
	"redflag/trust/pki"
)

// routes returns the routes of all parts. It needs no running node.
func (n *Node) routes() []web.Route {
	all := slices.Concat(
		n.health.Routes(), n.events.Routes(), n.logs.Routes(), n.metrics.Routes(), n.nodes.Routes(), n.leader.Routes(), n.presence.Routes(),
		n.agents.Routes(), n.polls.Routes(), n.rollouts.Routes(), n.payloads.Routes(), n.swarms.Routes(), n.settings.Routes(),
		n.metadata.Routes(), n.members.Routes(), n.guard.Routes(), n.signIn.Routes(), n.audit.Routes(), n.snapshots.Routes(),
		n.patches.Routes(), n.patchsets.Routes(), n.mirror.Routes(), n.search.Routes(), n.deltas.Routes(), n.estimates.Routes(), n.files.Routes(),
		[]web.Route{n.mirror.Relayed(deltaproto.Path, web.WithBody(n.deltas.Request)), n.mirror.Relayed(deltaproto.PathIndex, web.WithBody(n.deltas.Index))},

		n.copier.Routes(), n.inventory.Routes(), n.compliance.Routes(), n.history.Routes(), n.sites.Routes(),
		[]web.Route{{Pattern: "GET /v1/openapi.json", Caller: web.Anybody, Doc: web.Doc{
			ID: "getDocument", Summary: "This document", Out: map[string]any{},
		}}},
	)
	all[len(all)-1].Handler = serveDocument(all)
	return all
}

// meshRoutes returns the handler of the mesh port, for agents and nodes.
func (n *Node) meshRoutes() http.Handler {
	mux := http.NewServeMux()
	for _, r := range n.routes() {
		if !r.Caller.OnAPI() {
			mux.Handle(r.Pattern, n.web.Route(r, n.admit(r)))
		}
	}
	mux.Handle("/", n.web.Serve(web.MaxSmallBody, notFound))
	return mux
}

// apiRoutes returns the handler of the operators' API, which the CLI and the dashboard use too.
func (n *Node) apiRoutes() http.Handler {
	mux := http.NewServeMux()
	for _, r := range n.routes() {
		if !r.Caller.OnAPI() {
			continue
		}
		h := n.admit(r)
		if r.Caller != web.Anybody {
			h = n.health.ExplainLostQuorum(h)
		}
		mux.Handle(r.Pattern, n.withLevel(n.web.Route(r, h)))
	}
	mux.Handle("/v1/", n.withLevel(n.web.Serve(web.MaxSmallBody, notFound)))
	mux.Handle("/", web.Bounded(dashboard.Reaching(n.signIn.TokenOrigins)))
	return mux
}

// withLevel states the cluster's level in each answer, which saves the CLI from asking for it. A node that has
// no state yet will have at least the floor.
func (n *Node) withLevel(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(protocol.HeaderLevel, strconv.Itoa(max(n.replica.State().Level(), protocol.Floor)))
		next.ServeHTTP(w, r)
	})
}

// admit wraps a route's handler in the check of who is calling. Handlers never check this themselves.
func (n *Node) admit(r web.Route) web.Handler {
	switch r.Caller {
	case web.Agents:
		return n.replica.AfterReplay(n.startedAt, n.members.NoteUnknown(n.guard.AsMember(r.Handler, pki.RoleAgent)))
	case web.Members:
		return n.guard.AsMember(r.Handler, pki.RoleAgent, pki.RoleNode)
	case web.Nodes:
		return n.guard.AsMember(r.Handler, pki.RoleNode)
	case web.Operators: // the requests of consensus/state say which role may make a change
		return n.replica.Traced(n.guard.AsOperator(n.guard.InSight(r.Sight, r.Handler)))
	case web.Runners:
		return n.guard.AsRole(api.OperatorRuns, n.guard.InSight(r.Sight, r.Handler))
	case web.Admins:
		return n.guard.AsRole(api.OperatorAdmin, n.guard.InSight(r.Sight, r.Handler))
	case web.Strangers, web.Anybody:
		return r.Handler
	}
	return notFound // a route without callers
}

func notFound(r *http.Request) (any, error) {
	return nil, api.Errorf(api.CodeNotFound, "there is no %s %s here", r.Method, r.URL.Path).WithReason(api.ReasonUnknownRoute)
}
