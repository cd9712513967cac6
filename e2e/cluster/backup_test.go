package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestFirstNodeKeepsNoKey follows the guides: the operator copies the credential, creates keys and backs up.
func TestFirstNodeKeepsNoKey(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	node := m.Node("n1", "eu")
	m.Retry("the cluster exists", "nodes")
	first, err := os.ReadFile(m.Path("n1", "operator.json"))
	require.NoError(t, err)
	mine := m.Path("config", "redflag", "operator.json")
	require.NoError(t, os.MkdirAll(filepath.Dir(mine), 0o700))
	require.NoError(t, os.WriteFile(mine, first, 0o600))
	m.Env = []string{"XDG_CONFIG_HOME=" + m.Path("config"), "REDFLAG_CREDENTIAL=" + mine, "REDFLAG_PASSPHRASE=Gr\u00fc\u00dfe"}
	m.Run("keys", "init")
	m.Publish("1", []byte("one"))
	refused := func() {
		t.Helper()
		_, said, err := m.Try("nodes", "--credential", m.Path("n1", "operator.json"))
		require.Error(t, err)
		require.Contains(t, said, "works only until redflag keys init")
	}
	refused()
	require.NotContains(t, m.Run("operator", "renew"), "valid until")

	_, said, err := m.Try("backup", mine, "--data-dir", m.Path("n1"))
	require.Error(t, err)
	require.Contains(t, said, "is not a backup")
	m.Run("backup", m.Path("b"), "--data-dir", m.Path("n1"))
	m.Env[2] = "REDFLAG_PASSPHRASE=Gru\u0308\u00dfe" // as another system spells it
	require.Contains(t, m.Run("backup", "verify", m.Path("b")), "with 1 payload")
	node.Kill()
	require.NoError(t, os.RemoveAll(m.Path("n1")))
	require.Contains(t, m.Run("restore", m.Path("b"), "--data-dir", m.Path("n1"), "--yes"), "directory  "+m.Path("n1"))
	node.Start()
	m.Retry("the node is back", "nodes")
	refused()
}
