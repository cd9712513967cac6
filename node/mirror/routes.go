package mirror

import (
	"redflag/api"
	"redflag/node/web"
	"redflag/p2p/contentstore"
)

// Routes returns the routes of this package.
func (m *Mirror) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/mirror/usage", web.Agents, web.WithBody(m.Report)),
		web.On("POST "+contentstore.PathImages, web.Agents, web.WithBody(m.Image)),
		web.On("POST "+contentstore.PathContents, web.Members, web.WithBody(m.Request)),
		web.On("GET "+contentstore.PathContents+"/{sha256}", web.Members, m.Data),
		web.On("GET "+contentstore.PathContents+"/{sha256}/complete", web.Agents, m.Here),
		m.Relayed(contentstore.PathContents, web.WithBody(m.Request)),
		web.On("GET /v1/mesh/contents/{sha256}", web.Nodes, m.Has),
		web.On("POST "+pathPublicPart, web.Nodes, web.WithBody(m.MeshPublicPart)),
		web.On("GET /v1/mesh/mirror", web.Nodes, m.MeshState),
		web.On("POST /v1/mesh/mirror/fetch", web.Nodes, web.WithBody(m.Fetch)),
		web.On("GET /v1/mesh/mirror/check", web.Nodes, m.MeshCheck),
		web.On("POST /v1/mesh/mirror/check", web.Nodes, m.MeshCheck),
		{Pattern: "GET /v1/mirror", Caller: web.Operators, Handler: m.Show, Doc: web.Doc{
			ID: "getMirror", Summary: "The package cache of each node: contents, and bytes by source",
			Out: []api.MirrorNode{},
		}},
		{Pattern: "GET /v1/mirror/origins", Caller: web.Operators, Handler: m.Origins, Doc: web.Doc{
			ID: "listOrigins", Summary: "Hosts from which machines install packages, and whether nodes may fetch from them",
			Out: []api.OriginUse{},
		}},
		{Pattern: "GET /v1/images", Caller: web.Operators, Sight: web.Scoped, Handler: m.Images, Doc: web.Doc{
			ID: "listImages", Summary: "Container images of the machines, the most used first. With image, also the machines that do not have it, without a digest.",
			Out: []api.ImageUse{}, Query: []string{"image"},
		}},
		{Pattern: "POST /v1/mirror/fetch", Caller: web.Operators, Handler: web.WithBody(m.Fetch), Doc: web.Doc{
			ID: "fetchFile", Summary: "Fetch a file for a region before machines need it. Repeat the request until the answer is ready.",
			In: api.MirrorFetchRequest{}, Out: api.MirrorFetch{},
		}},
		{Pattern: "GET /v1/mirror/check", Caller: web.Operators, Handler: m.Checks, Doc: web.Doc{
			ID: "getMirrorChecks", Summary: "The progress of the verification of all package caches",
			Out: []api.MirrorCheck{},
		}},
		{Pattern: "POST /v1/mirror/check", Caller: web.Operators, Handler: m.Verify, Doc: web.Doc{
			ID: "checkMirrors", Summary: "Start to verify the contents of all package caches",
			Out: []api.MirrorCheck{},
		}},
	}
}
