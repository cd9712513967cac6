package members

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (m *Members) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/enrol/agent", web.Strangers, m.Recorded(web.WithBody(m.EnrolAgent))),
		web.On("POST /v1/enrol/node", web.Strangers, m.Recorded(web.WithBody(m.EnrolNode))),
		web.On("POST /v1/enrol/renew", web.Strangers, m.Recorded(web.WithBody(m.RenewExpired))),
		web.On("GET /v1/enrol/ca", web.Strangers, m.serveAuthority),
		web.On("GET /v1/enrol/install.sh", web.Strangers, serveScript),
		web.On("GET /v1/enrol/binaries/{platform}", web.Strangers, m.withUseLeft(m.serveBinary)),
		web.On("GET /v1/enrol/binaries/{platform}/gzip", web.Strangers, m.withUseLeft(m.serveGzip)),
		web.On("GET /v1/enrol/binaries/{platform}/sha256", web.Strangers, m.withUseLeft(m.serveBinaryHash)),
		web.On("GET /v1/mesh/sealing-key/{id}", web.Nodes, m.GiveSealingKey),
		web.On("POST /v1/mesh/sealing-key", web.Nodes, web.WithBody(m.TakeSealingKey)),
		{Pattern: "GET /v1/nodes/{id}/theft", Caller: web.Operators, Handler: m.ShowTheft, Doc: web.Doc{
			ID: "getTheft", Summary: "What is left to do after a node was stolen, and what the thief may have changed",
			Out: api.Theft{},
		}},
		{Pattern: "POST /v1/sealing-key/rotate", Caller: web.Operators, Handler: m.RotateSealingKey, Doc: web.Doc{
			ID: "rotateSealingKey", Summary: "Replace the key that encrypts the cluster's secrets.",
		}},
		{Pattern: "POST /v1/agents/{id}/revoke", Caller: web.Operators, Sight: web.Scoped, Handler: m.RevokeAgent, Doc: web.Doc{
			ID: "revokeAgent", Summary: "Revoke an agent: nodes and peers refuse its certificate",
			In: api.RevokeRequest{},
		}},
		web.On("GET /v1/mesh/unknown-agents", web.Nodes, m.meshUnknown),
		{Pattern: "GET /v1/unknown-agents", Caller: web.Operators, Handler: m.ListUnknown, Doc: web.Doc{
			ID: "listUnknownAgents", Summary: "The machines that poll in vain, because they enrolled after the backup that was restored",
			Out: []api.UnknownAgent{},
		}},
		{Pattern: "POST /v1/agents/{id}/admit", Caller: web.Operators, Handler: web.WithBody(m.AdmitAgent), Doc: web.Doc{
			ID: "admitAgent", Summary: "Enrol a machine that the cluster has lost in a restore",
			In: api.AdmitRequest{}, Out: api.Agent{},
		}},
		{Pattern: "GET /v1/tokens", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.PageLimit, m.ListTokens), Doc: web.Doc{
			ID: "listTokens", Summary: "A page of enrolment tokens, without their secrets",
			Out: web.Page[api.Token]{}, Query: web.Paged(),
		}},
		{Pattern: "POST /v1/tokens", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(m.CreateToken), Doc: web.Doc{
			ID: "createToken", Summary: "Create an enrolment token",
			In: api.CreateTokenRequest{}, Out: api.CreateTokenResponse{}, Once: true,
		}},
		{Pattern: "DELETE /v1/tokens/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: m.RevokeToken, Doc: web.Doc{
			ID: "revokeToken", Summary: "Revoke an enrolment token",
		}},
		{Pattern: "GET /v1/ca", Caller: web.Operators, Handler: m.ShowCA, Doc: web.Doc{
			ID: "getCA", Summary: "The cluster's certificate authorities, and the progress of a rotation",
			Out: api.CAStatus{},
		}},
		{Pattern: "POST /v1/ca/rotate", Caller: web.Operators, Handler: m.RotateCA, Doc: web.Doc{
			ID: "rotateCA", Summary: "Start a rotation of the certificate authority",
			Out: api.CAStatus{},
		}},
		{Pattern: "POST /v1/ca/advance", Caller: web.Operators, Handler: web.WithBody(m.AdvanceCA), Doc: web.Doc{
			ID: "advanceCA", Summary: "Start the next stage of the rotation now",
			In: api.CAAdvance{}, Out: api.CAStatus{},
		}},
	}
}
