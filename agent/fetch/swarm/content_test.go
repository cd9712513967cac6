package swarm

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust/pki"
)

// Peers and neighbours that request content connect to the same port.
func TestPortalDividesConnectionsByProtocol(t *testing.T) {
	cert := httptest.NewTLSServer(nil)
	defer cert.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(cert.Certificate())
	ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: cert.TLS.Certificates, NextProtos: []string{pki.ALPNSwarm, pki.ALPNHTTP},
	})
	require.NoError(t, err)
	p := openPortal(ln)
	served := make(chan error, 1)
	go func() {
		srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "content") }), ReadHeaderTimeout: time.Minute}
		served <- srv.Serve(contentListener{p})
	}()
	dial := func(protocol string) net.Conn {
		conn, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{RootCAs: trusted, NextProtos: []string{protocol}})
		require.NoError(t, err)
		return conn
	}
	silent, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer silent.Close() // a pending handshake does not delay other connections

	peer := dial(pki.ALPNSwarm)
	defer peer.Close()
	got, err := p.Accept()
	require.NoError(t, err)
	require.Equal(t, peer.LocalAddr().String(), got.RemoteAddr().String())
	_ = got.Close()

	client := dial(pki.ALPNHTTP)
	defer client.Close()
	_, err = io.WriteString(client, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	require.NoError(t, err)
	answer, err := io.ReadAll(client)
	require.NoError(t, err)
	require.Contains(t, string(answer), "content")

	require.NoError(t, p.Close())
	_, err = p.Accept()
	require.ErrorIs(t, err, net.ErrClosed)
	require.ErrorIs(t, <-served, net.ErrClosed)
}
