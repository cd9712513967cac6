package nodes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// testNode starts a server that answers every request.
func testNode(t *testing.T, id, region string) (*httptest.Server, api.NodeAddr) {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }))
	t.Cleanup(server.Close)
	return server, api.NodeAddr{ID: id, Region: region, Addr: server.Listener.Addr().String()}
}

// testClient trusts the certificate that all servers of httptest share.
func testClient(t *testing.T, list *List, server *httptest.Server, log hclog.Logger) *Client {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	m := NewClient(list, func(string) *tls.Config {
		return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: "example.com"}
	}, log)
	t.Cleanup(m.Close)
	return m
}

// An agent whose own node refuses a request does not wait long for the nodes beyond a cut.
func TestNodesBeyondACutGetLittleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ship := api.NodeAddr{ID: "ship", Region: "sea", Addr: "10.0.0.1:1"}
		shore := api.NodeAddr{ID: "shore", Region: "eu", Addr: "10.0.0.2:1"}
		m := NewClient(NewList("sea", nil, []api.NodeAddr{ship, shore}), nil, hclog.NewNullLogger())
		took := func(shipIsUp bool) time.Duration {
			began := time.Now()
			require.Error(t, m.Try(t.Context(), AnyFailure, func(ctx context.Context, n api.NodeAddr, _ *api.Client) error {
				if n == shore {
					<-ctx.Done()
				} else if shipIsUp {
					httptrace.ContextClientTrace(ctx).GotConn(httptrace.GotConnInfo{})
				}
				return errTest
			}))
			return time.Since(began)
		}
		for range 3 {
			require.Equal(t, shortPatience, took(true))
		}
		require.Equal(t, maxPatience, took(false), "it is the only hope, and its link may be slow")
	})
}

func TestProbeMeasuresOtherNodes(t *testing.T) {
	server, n := testNode(t, "n1", "eu")
	m := testClient(t, NewList("eu", nil, []api.NodeAddr{n}), server, hclog.NewNullLogger())
	m.trial(t.Context(), n)
	require.Positive(t, m.Nodes.rtt.Snapshot()["n1"])
	server.Close()
	m.trial(t.Context(), n)
	require.NotContains(t, m.Nodes.rtt.Snapshot(), "n1")
}
