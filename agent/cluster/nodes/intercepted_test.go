package nodes

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/trust/pki"
)

// issuedBy returns the configuration of a server whose certificate has this issuer.
func issuedBy(t *testing.T, issuer pkix.Name, maxVersion uint16) *tls.Config {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{Subject: issuer, DNSNames: []string{pki.NodeServerName}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	require.NoError(t, err)
	return &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: maxVersion, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

func TestInterceptionIsNamed(t *testing.T) {
	authority, err := pki.NewAuthority("other", time.Now())
	require.NoError(t, err)
	block, _ := pem.Decode(authority.CertificatePEM())
	ca, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	firewall := pkix.Name{CommonName: "Example Firewall"}
	for name, c := range map[string]struct {
		server *tls.Config
		want   string
		logged int
	}{
		"firewall":        {issuedBy(t, firewall, 0), "issued by 'CN=Example Firewall' (if a firewall inspects TLS", 1},
		"old firewall":    {issuedBy(t, firewall, tls.VersionTLS12), "without TLS 1.3 and with a certificate issued by 'CN=Example Firewall'", 1},
		"odd issuer":      {issuedBy(t, pkix.Name{CommonName: "a\x1b[2J\nb" + strings.Repeat("c", 5000)}, 0), "issued by 'CN=a [2J bccc", 1},
		"portal":          {nil, "without TLS (if the network has a captive portal", 1},
		"another cluster": {issuedBy(t, ca.Subject, 0), "unknown authority", 0},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(http.RedirectHandler("/login", http.StatusFound))
			if server.TLS = c.server; c.server == nil {
				server.Start()
			} else {
				server.StartTLS()
			}
			defer server.Close()
			var log bytes.Buffer
			m := NewClient(NewList("eu", []string{server.Listener.Addr().String()}, nil), func(string) *tls.Config {
				return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), ServerName: pki.NodeServerName}
			}, telemetry.NewLogger("agent", &log, false))
			for range 2 {
				err := m.Try(t.Context(), AnyFailure, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
					return c.Do(ctx, http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{}, nil)
				})
				require.ErrorContains(t, err, c.want)
				require.Equal(t, api.CodeUnavailable, api.CodeOf(err))
				require.Less(t, len(err.Error()), 500)
				require.NotRegexp(t, "--[a-z]|REDFLAG_", err.Error())
			}
			require.Equal(t, c.logged, strings.Count(log.String(), "intercepted"))
		})
	}
}
