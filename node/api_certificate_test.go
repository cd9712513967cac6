package node

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust/pki"
)

// writePair writes a new key and its certificate into one file, and returns the certificate.
func writePair(t *testing.T, path string) []byte {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{"eu1.example.org"}, NotBefore: time.Now(), NotAfter: time.Now().Add(90 * day)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return der
}

func TestAPICertificateIsChosenByNameAndRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "api.pem")
		first := writePair(t, path)
		var c apiCertificate
		require.NoError(t, c.open(path, path))
		cluster := &tls.Config{MinVersion: tls.VersionTLS13}
		cluster.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return cluster, nil }
		ask := func(name string) *tls.Config {
			time.Sleep(rereadAfter)
			conf, err := c.beside(cluster).GetConfigForClient(&tls.ClientHelloInfo{ServerName: name})
			require.NoError(t, err)
			return conf
		}
		require.Same(t, cluster, ask(pki.NodeServerName))

		require.NoError(t, os.Truncate(path, 0))
		require.Equal(t, first, ask("eu1.example.org").Certificates[0].Leaf.Raw)
		text, _ := c.problem(time.Now())
		require.Contains(t, text, "cannot be read again")

		second := writePair(t, path)
		require.Equal(t, second, ask("").Certificates[0].Leaf.Raw)
		text, _ = c.problem(time.Now())
		require.Empty(t, text)
		_, expired := c.problem(time.Now().Add(91 * day))
		require.True(t, expired)
	})
}
