package dashboard

import (
	"bufio"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// provider is a running provider of e2e/provider.
type provider struct {
	issuer string
	client *http.Client
	flags  []string // for provider set
}

// withZitadel starts three nodes, and a provider that has the implicit flow.
func withZitadel(t *testing.T, m *harness.Mesh) (*harness.Proc, provider) {
	t.Helper()
	n1 := m.Cluster()["n1"]
	issuer := startProvider(t, harness.Repository+"/.bin/provider", "-page", n1.Runtime.API+"/")
	return n1, provider{issuer, http.DefaultClient, []string{"--witness", "n2", "--witness", "n3"}}
}

// withOIDCProvider starts one node, and npm's oidc-provider behind a private CA.
func withOIDCProvider(t *testing.T, m *harness.Mesh) (*harness.Proc, provider) {
	t.Helper()
	n1 := m.Found()
	front := httptest.NewUnstartedServer(nil)
	t.Cleanup(front.Close)
	issuer := "https://" + front.Listener.Addr().String()
	back, err := url.Parse(startProvider(t, "node", harness.Repository+"/e2e/provider/npm/main.js", issuer, n1.Runtime.API+"/"))
	require.NoError(t, err)
	front.Config.Handler = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(back)
		r.SetXForwarded()
	}}
	front.StartTLS()
	ca := m.Path("issuer-ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600))
	return n1, provider{issuer, front.Client(), []string{"--issuer-ca", ca, "--witness", "n1", "--single-witness"}}
}

// startProvider runs a program, and returns the address that it prints.
func startProvider(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start(), "make test-dashboard builds it")
	t.Cleanup(func() { _ = cmd.Wait() })
	line := bufio.NewScanner(out)
	for !strings.HasPrefix(line.Text(), "http://") {
		require.True(t, line.Scan(), "the provider has ended; make test-dashboard installs what it needs")
	}
	return line.Text()
}
