package payloads

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (p *Store) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/artifacts", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.PageLimit, p.List), Doc: web.Doc{
			ID: "listArtifacts", Summary: "A page of published artifacts",
			Out: web.Page[api.Artifact]{}, Query: web.Paged(),
		}},
		{Pattern: "GET /v1/artifacts/{name}/{version}/torrent", Caller: web.Operators, Handler: p.Torrent, Doc: web.Doc{
			ID: "getTorrent", Summary: "A .torrent file for standard BitTorrent clients",
			Media: "application/x-bittorrent", Query: []string{"tracker"},
		}},
		{Pattern: "POST /v1/artifacts", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(p.Publish), Doc: web.Doc{
			ID: "publishArtifact", Summary: "Publish an uploaded payload with its signed metadata",
			In: api.PublishRequest{}, Out: api.Artifact{},
		}},
		{Pattern: "GET /v1/payloads/{sha256}", Caller: web.Runners, Sight: web.Scoped, Handler: p.Download, Doc: web.Doc{
			ID: "downloadPayload", Summary: "A whole payload, by its SHA-256",
			Media: "application/octet-stream",
		}},
		{Pattern: "GET /v1/swarm/{hash}/data", Caller: web.Runners, Handler: p.DownloadByInfoHash, Doc: web.Doc{
			ID: "downloadPayloadByInfoHash", Summary: "A whole payload, by its info hash. New programs use its SHA-256.",
			Media: "application/octet-stream",
		}},
		{Pattern: "GET /v1/targets/{name}/{file}", Caller: web.Runners, Handler: p.Target, Doc: web.Doc{
			ID: "downloadTarget", Summary: "A whole payload, at the path where standard TUF clients look for it: SHA256.VERSION",
			Media: "application/octet-stream",
		}},
		{Pattern: "PUT /v1/uploads/{sha256}", Caller: web.Operators, Sight: web.Common, Handler: p.Upload, Streams: true, Doc: web.Doc{
			ID: "uploadPayload", Summary: "Upload a payload",
			Upload: true, Out: api.Upload{},
		}},
	}
}
