package signing

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/node/identity"
)

// TestDelegation: a product's own key publishes the product and an agent installs
// it; outside its paths the node refuses it, and taken away it counts no more. That
// an agent refuses the same from a node that lets it in is a row of trust/attack.
func TestDelegation(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	dev := m.Path("dev")
	next := m.Run("keys", "new", "dev", "--keys", dev)
	require.Contains(t, next, "keys delegate PRODUCT --public-key")
	require.NotContains(t, next, "redflag keys add", "the key has no passphrase")
	m.Run("keys", "delegate", "app", "--public-key", filepath.Join(dev, "keys", "dev.pub"))
	require.Contains(t, m.Run("keys", "delegate", "app", "--public-key", filepath.Join(dev, "keys", "dev.pub")), "nothing to change")
	for _, f := range []string{"1.root.json", "root.json", "targets.json"} {
		b, err := os.ReadFile(m.Path("keys", f))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dev, f), b, 0o600))
	}
	file := m.Path("app.bin")
	publish := func(name, version string, how ...string) error {
		t.Helper()
		require.NoError(t, os.WriteFile(file, []byte(name+" "+version), 0o600))
		_, errOut, err := m.Try(append([]string{"publish", file, "--name", name, "--version", version}, how...)...)
		if err != nil {
			t.Log(errOut)
		}
		return err
	}
	byDev := []string{"--role", "app", "--keys", dev}
	require.NoError(t, publish("app", "1.0.0", byDev...))
	require.NoError(t, publish("app", "1.1.0", byDev...))
	require.Equal(t, "done", m.RollOut("--version", "1.1.0", "--to", "all").State)
	require.Equal(t, "app 1.1.0", m.Installed("a1"))
	require.Error(t, publish("tools", "1.0.0", byDev...), "its own tool refuses it")
	require.Error(t, publish("app", "1.2.0", "--keys", dev), "it is no key of targets")

	// By hand, as a thief would: what the key has signed rightly, as another role's
	// and as targets.
	signed, err := os.ReadFile(filepath.Join(dev, "roles", "app.json"))
	require.NoError(t, err)
	for _, role := range []string{"", "tools"} {
		require.Contains(t, post(m, "/v1/artifacts", map[string]any{"name": "app", "version": "1.1.0", "targets": signed, "role": role}), "is refused", role)
	}

	status := keysStatus(m)
	require.Equal(t, []string{"app/*"}, status["app"].Paths)
	require.Equal(t, int64(2), status["app"].Cluster)
	require.Empty(t, status["app"].Problem)
	require.NotZero(t, status["app"].Expires)

	bundle := m.Path("release.tar")
	require.Contains(t, m.Run("bundle", "export", bundle, "--only", "app/1.1.0"), "app/1.1.0")

	m.Run("keys", "renew", "app", "--keys", dev)
	require.Equal(t, int64(3), keysStatus(m)["app"].Cluster)

	// The key is stolen: another takes its place, and publishes anew.
	require.NoError(t, publish("app", "1.2.0", byDev...))
	m.Run("keys", "delegate", "app", "--name", "app-2")
	m.Run("keys", "revoke", status["app"].Keys[0])
	require.NotEmpty(t, keysStatus(m)["app"].Problem)
	require.Error(t, publish("app", "6.6.6", byDev...), "the key was taken away")
	r := m.RollOut("--version", "1.2.0", "--to", "all", "--no-retry")
	require.Equal(t, "failed", m.CommandOf(r, "a1").State)
	require.Contains(t, m.CommandOf(r, "a1").Failure.Message, "not signed by the trusted keys")
	require.Equal(t, "app 1.1.0", m.Installed("a1"))
	require.NoError(t, publish("app", "1.3.0", "--role", "app"))
	require.Equal(t, "done", m.RollOut("--version", "1.3.0", "--to", "all").State)
	m.Run("keys", "rotate", "app")
	require.NoError(t, publish("app", "1.4.0", "--role", "app"))
	require.Equal(t, "done", m.RollOut("--version", "1.4.0", "--to", "all").State)
	require.Equal(t, "app 1.4.0", m.Installed("a1"))

	// The bundle goes into another cluster, under that one's keys.
	there := harness.NewMesh(t)
	there.Found()
	var keys struct{ Root string }
	m.RunJSON(&keys, "keys", "status")
	require.Contains(t, there.Run("bundle", "import", bundle, "--root", keys.Root), "published app 1.1.0")

	m.Run("keys", "delegate", "app", "--remove")
	require.NotContains(t, keysStatus(m), "app")
	require.Error(t, publish("app", "1.5.0", "--role", "app"))
}

type roleStatus struct {
	Role, Problem, Expires string
	Keys, Paths            []string
	Cluster                int64 `json:"cluster_version"`
}

func keysStatus(m *harness.Mesh) map[string]roleStatus {
	m.T.Helper()
	var out struct{ Roles []roleStatus }
	m.RunJSON(&out, "keys", "status")
	roles := map[string]roleStatus{}
	for _, r := range out.Roles {
		roles[r.Role] = r
	}
	return roles
}

// post sends a request that no command of ours would, and returns the answer or the error.
func post(m *harness.Mesh, path string, body any) string {
	m.T.Helper()
	text, err := json.Marshal(body)
	require.NoError(m.T, err)
	answer, err := admin(m).Exchange(m.T.Context(), path, "application/json", text, api.MaxBody)
	if err != nil {
		return err.Error()
	}
	return string(answer)
}

// admin returns a client with the credential of the first admin.
func admin(m *harness.Mesh) *api.Client {
	m.T.Helper()
	var cred identity.Credential
	require.NoError(m.T, harness.ReadJSON(m.Path("n1", "operator.json"), &cred))
	return &api.Client{Servers: []string{m.First.Runtime.API}, Key: cred.Key, HTTP: http.DefaultClient}
}
