package keys

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust/pki"
)

// Without any credential file, the CA of a node names the cluster.
func TestRecoveryWithoutACredential(t *testing.T) {
	authority, err := pki.NewAuthority("rf-lost", time.Now())
	require.NoError(t, err)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, authority.CertificatePEM(), 0o600))
	cmd, _, err := newOperatorCommand().Find([]string{"recover"})
	require.NoError(t, err)
	require.NoError(t, cmd.ParseFlags([]string{"--credential", filepath.Join(t.TempDir(), "lost.json")}))
	_, err = lostCredential(cmd, "")
	require.ErrorContains(t, err, "--ca FILE")
	_, err = lostCredential(cmd, ca)
	require.ErrorContains(t, err, "--server")
	require.NoError(t, cmd.ParseFlags([]string{"--server", "https://eu1.example.org:7421"}))
	cred, err := lostCredential(cmd, ca)
	require.NoError(t, err)
	require.Equal(t, []string{"https://eu1.example.org:7421"}, cred.Servers)
	require.Equal(t, string(authority.CertificatePEM()), cred.Authorities)
	require.Equal(t, "rf-lost", cred.Key.Cluster)
}
