package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/internal/wire/protocol"
	"redflag/node/mesh"
	"redflag/trust/pki"
)

// dialling enrols an agent. It returns a function that polls like an agent, and the connections
// that it has opened.
func (r *running) dialling(id string) (poll func(api.PollRequest) api.PollResponse, conns *[]*tls.Conn) {
	r.t.Helper()
	creds, err := r.enrol(id, r.token(agentToken))
	require.NoError(r.t, err)
	conns = &[]*tls.Conn{}
	tr := &http.Transport{DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := (&tls.Dialer{Config: creds.PollingTLS(addr, pki.ALPNHTTP)}).DialContext(ctx, network, addr)
		if err == nil {
			*conns = append(*conns, c.(*tls.Conn))
		}
		return c, err
	}}
	r.t.Cleanup(tr.CloseIdleConnections)
	client := &api.Client{Servers: []string{"https://" + r.mesh}, HTTP: &http.Client{Transport: tr}}
	return func(req api.PollRequest) (resp api.PollResponse) {
		r.t.Helper()
		req.Protocol = cmp.Or(req.Protocol, protocol.Current)
		require.NoError(r.t, client.Do(r.t.Context(), http.MethodPost, "/v1/agents/"+id+"/poll", req, &resp))
		return resp
	}, conns
}

// An agent keeps its connection until the node has too many. Then it reconnects, and resumes
// its TLS session.
func TestConnectionsBeyondTheSetting(t *testing.T) {
	t.Parallel()
	r := start(t)
	poll, conns := r.dialling("a1")
	open := func() int64 { n, _ := r.node.port.Connections(); return n }
	most := func() int64 { _, n := r.node.port.Connections(); return n }
	kept := func(n int64) func() bool { return func() bool { return most() == n } }
	bearable := mesh.OpenFiles() / 4 * 3
	require.Eventually(t, kept(min(10_000, bearable)), testwait.Patience, 5*time.Millisecond)
	others := open()
	poll(api.PollRequest{})
	poll(api.PollRequest{})
	require.Len(t, *conns, 1)
	require.Equal(t, others+1, open())

	r.set(map[api.SettingKey]string{api.SettingPollConnections: "0"})
	require.Eventually(t, kept(0), testwait.Patience, 5*time.Millisecond)
	poll(api.PollRequest{}) // the node answers, and then closes the connection
	poll(api.PollRequest{})
	poll(api.PollRequest{})
	require.Len(t, *conns, 3)
	require.True(t, (*conns)[1].ConnectionState().DidResume)
	require.True(t, (*conns)[2].ConnectionState().DidResume)
	require.Eventually(t, func() bool { return open() == others }, testwait.Patience, 10*time.Millisecond,
		"the connection must close before it would for being idle")

	r.set(map[api.SettingKey]string{api.SettingPollConnections: "1000000"})
	require.Eventually(t, kept(min(1_000_000, bearable)), testwait.Patience, 5*time.Millisecond, "the system limits the number of connections")
}

// While a node has too many connections, agents that are working on a command keep theirs: they
// poll again within seconds.
func TestWorkingAgentsKeepTheirConnection(t *testing.T) {
	t.Parallel()
	r := start(t)
	poll, conns := r.dialling("a1")
	open := func() int64 { n, _ := r.node.port.Connections(); return n }
	const most = 4
	r.set(map[api.SettingKey]string{api.SettingPollConnections: fmt.Sprint(most)})
	require.True(t, eventually(func() bool { _, n := r.node.port.Connections(); return n == most }))
	for open() < most { // the health may still be that of a node without a leader
		if err := r.stranger().Do(t.Context(), http.MethodGet, "/v1/health", nil, nil); api.CodeOf(err) != api.CodeUnavailable {
			require.NoError(t, err)
		}
	}
	poll(api.PollRequest{})
	poll(api.PollRequest{})
	require.Len(t, *conns, 2, "an idle agent reconnects")

	r.order("r1", api.Plan{}, "a1")
	require.True(t, eventually(func() bool { return open() == most }))
	got := poll(api.PollRequest{}).Commands
	require.Len(t, got, 1)
	poll(api.PollRequest{Held: []string{got[0].ID}})
	poll(api.PollRequest{Reports: []api.Report{{ID: "1", CommandID: got[0].ID, State: api.StateRunning, At: time.Now()}}})
	require.Len(t, *conns, 3)
	poll(api.PollRequest{})
	require.Len(t, *conns, 4, "it holds no command any more")
}

// A session ticket does not prove possession of a key, so nodes cannot use tickets.
func TestNodesDoNotResumeSessions(t *testing.T) {
	t.Parallel()
	r := start(t)
	conf := r.node.identity.Credentials().PollingTLS(r.mesh, pki.ALPNHTTP)
	get := func() error {
		c, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", r.mesh)
		require.NoError(t, err)
		defer c.Close()
		_, _ = fmt.Fprint(c, "GET /v1/health HTTP/1.0\r\n\r\n")
		_, err = c.Read(make([]byte, 1))
		return err
	}
	require.NoError(t, get())
	require.Error(t, get())
}
