package attack

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/node/nodetest"
	"redflag/trust/pki"
)

// realNode is a real node.
type realNode struct {
	*nodetest.Node
	t        *testing.T
	mesh     string
	dir      string // its data directory
	operator *api.Client
	stop     func()
}

// startNode starts the first node of a cluster.
func startNode(t *testing.T) *realNode {
	t.Helper()
	return realNodeOf(t, nodetest.Start(t))
}

func realNodeOf(t *testing.T, n *nodetest.Node) *realNode {
	t.Helper()
	return &realNode{Node: n, t: t, mesh: n.Mesh, dir: n.Dir, operator: n.Operator, stop: n.Stop}
}

// join starts another node of the cluster, and waits until it votes.
func (n *realNode) join(id, region string) *realNode {
	n.t.Helper()
	return realNodeOf(n.t, n.Join(id, region))
}

func (n *realNode) token(seats int) api.CreateTokenResponse {
	n.t.Helper()
	var resp api.CreateTokenResponse
	require.NoError(n.t, n.operator.Do(n.t.Context(), http.MethodPost, "/v1/tokens",
		api.CreateTokenRequest{Kind: api.TokenAgent, Seats: seats, TTL: api.Duration(time.Hour)}, &resp))
	return resp
}

// client returns a client for the mesh port.
func (n *realNode) client(conf *tls.Config) *api.Client {
	tr := &http.Transport{TLSClientConfig: conf}
	n.t.Cleanup(tr.CloseIdleConnections)
	return &api.Client{Servers: []string{"https://" + n.mesh}, HTTP: &http.Client{Transport: tr}}
}

// stranger returns a client without a certificate for the mesh port.
func (n *realNode) stranger(authority []byte) *api.Client {
	n.t.Helper()
	roots, err := pki.TrustAnchor(authority)
	require.NoError(n.t, err)
	return n.client(&tls.Config{RootCAs: roots, ServerName: pki.NodeServerName, MinVersion: tls.VersionTLS13})
}

// enrol enrols an agent with labels of its own, and returns a client with its
// certificate.
func (n *realNode) enrol(token api.CreateTokenResponse, id string, labels map[string]string) (*api.Client, error) {
	n.t.Helper()
	dir := n.t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(n.t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(n.t, err)
	var enrolled api.EnrolAgentResponse
	if err := n.stranger(token.Authority).Do(n.t.Context(), http.MethodPost, "/v1/enrol/agent", api.EnrolAgentRequest{
		TokenID: token.Token.ID, Secret: token.Secret, AgentID: id, Region: "eu", Labels: labels, CSR: csr,
	}, &enrolled); err != nil {
		return nil, err
	}
	require.NoError(n.t, pki.SaveCredentials(dir, enrolled.Certificate, enrolled.Authorities))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(n.t, err)
	return n.client(creds.NodeClientTLS(pki.ALPNHTTP)), nil
}

// tell enrols an agent and reports an incident with its poll.
func (n *realNode) tell(token api.CreateTokenResponse, id string, incident api.Incident) {
	n.t.Helper()
	agent, err := n.enrol(token, id, nil)
	require.NoError(n.t, err)
	require.NoError(n.t, agent.Do(n.t.Context(), http.MethodPost, "/v1/agents/"+id+"/poll",
		api.PollRequest{Incidents: []api.Incident{incident}}, &api.PollResponse{}))
}

// audited sends the incident of each cell to a real node, and returns which of them
// are in its audit log, by row and column.
func audited(t *testing.T, table map[string]map[string]api.Incident) map[string]bool {
	t.Helper()
	n := startNode(t)
	cells := map[string]string{} // by agent
	incidents := map[string]api.Incident{}
	for row, columns := range table {
		for column, incident := range columns {
			id := fmt.Sprintf("agent-%d", len(cells))
			cells[id], incidents[id] = row+column, incident
		}
	}
	token := n.token(max(1, len(cells)))
	for id, incident := range incidents {
		n.tell(token, id, incident)
	}
	found := map[string]bool{}
	require.Eventually(t, func() bool {
		var log struct {
			Items []api.AuditRecord `json:"items"`
		}
		require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/audit?limit=1000", nil, &log))
		require.Nil(t, api.VerifyAudit(log.Items))
		for _, r := range log.Items {
			id := strings.TrimPrefix(r.Who, "agent ")
			incident, ok := incidents[id]
			said := incident.Detail[:min(len(incident.Detail), 300)]
			if ok && r.Action == "refused: "+incident.Class && r.Target == incident.Command && strings.Contains(r.Detail, said) {
				found[cells[id]] = true
			}
		}
		return len(found) == len(cells)
	}, testwait.Patience, 100*time.Millisecond, "%d of %d incidents are in the audit log", len(found), len(cells))
	return found
}
