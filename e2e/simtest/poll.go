package simtest

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/trust/pki"
)

// Poll sends a poll in the name of a machine that is off, as an agent of another version would.
func (m *Machine) Poll(req api.PollRequest) (resp api.PollResponse) {
	t, node := m.fleet.T, m.Config.Nodes[0]
	t.Helper()
	creds, err := identity.Load(m.Config.DataDir)
	require.NoError(t, err)
	req.Trust.Machine = identity.MachineID()
	host := m.fleet.Net.Host("127.72.2.1") // the machine's own has no link while it is off
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := host.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, creds.NodeClientTLS(pki.ALPNHTTP)), nil
	}
	client := &api.Client{Servers: []string{"https://" + node}, HTTP: &http.Client{Transport: &http.Transport{DialTLSContext: dial, DisableKeepAlives: true}}}
	require.NoError(t, client.Do(t.Context(), http.MethodPost, "/v1/agents/"+m.Name+"/poll", req, &resp))
	return resp
}
