package signing

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

func TestScopePublishesItsOwnProduct(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	keys := m.Path("ci")
	m.Run("keys", "new", "ci", "--keys", keys)
	m.Run("keys", "delegate", "shop", "--public-key", filepath.Join(keys, "keys", "ci.pub"))
	m.Run("keys", "delegate", "till", "--public-key", filepath.Join(keys, "keys", "ci.pub"))
	for _, f := range []string{"1.root.json", "root.json", "targets.json"} {
		b, err := os.ReadFile(m.Path("keys", f))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(keys, f), b, 0o600))
	}
	for _, name := range []string{"acme", "zeta"} {
		m.Run("operator", "create", name, "--role", "operator", "--scope", "customer="+name, "--scope-only", "--out", m.Path(name+".json"))
	}
	for _, c := range []struct{ by, version, label, refusal string }{
		{"acme", "1", "customer=acme", ""},
		{"acme", "2", "customer=acme", ""},
		{"acme", "3", "customer=zeta", "not signed only for machines of your scope"},
		{"acme", "3", "site=lab", "not signed only for machines of your scope"},
		{"zeta", "3", "customer=zeta", "there is no delegated role"},
	} {
		require.NoError(t, os.WriteFile(m.Path("shop.bin"), []byte(c.version), 0o600))
		_, errOut, err := m.Try("publish", m.Path("shop.bin"), "--role", "shop", "--keys", keys, "--name", "shop",
			"--version", c.version, "--label", c.label, "--credential", m.Path(c.by+".json"))
		require.Equal(t, c.refusal == "", err == nil, errOut)
		require.Contains(t, errOut, c.refusal)
	}

	// The name of a role is not enough to read its file.
	m.Run("keys", "delegate", "till", "--remove")
	m.Run("keys", "new", "next", "--keys", keys)
	m.Run("keys", "delegate", "till", "--public-key", filepath.Join(keys, "keys", "next.pub"))
	_, errOut, err := m.Try("publish", m.Path("shop.bin"), "--role", "till", "--keys", keys, "--name", "till",
		"--version", "1", "--label", "customer=acme", "--credential", m.Path("acme.json"))
	require.Error(t, err)
	require.Contains(t, errOut, "with your keys")
}
