//go:build linux

package signing

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
	"redflag/trust/signing"
	"redflag/trust/trusttest"
)

// withOldAgent returns a cluster with the agent a1 of this version, and the agent old of b90709c.
func withOldAgent(t *testing.T) *harness.Mesh {
	t.Helper()
	released, m := harness.ReleasedBinary(t, "b90709c"), harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	old := *m
	old.Bin = released
	old.Start("old", "agent", "--id", "old", "--region", "eu", "--data-dir", m.Path("old"), "--node", n1.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0",
		"--token", m.Run("token", "create"))
	m.AwaitIdle(2)
	return m
}

// TestKeyInAToken replaces the targets key by one that SoftHSM has generated.
func TestKeyInAToken(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "softhsm2-util", "pkcs11-tool")
	m := withOldAgent(t)
	config, tool := m.Path("softhsm2.conf"), "pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --token-label redflag --id 01"
	require.NoError(t, os.WriteFile(config, []byte("directories.tokendir = "+t.TempDir()+"\n"), 0o600))
	m.Env = []string{"SOFTHSM2_CONF=" + config, "PIN=1234"}
	m.Sh("export " + strings.Join(m.Env, " ") + "\nsofthsm2-util --init-token --free --label redflag --pin 1234 --so-pin 5678\n" +
		tool + " --pin 1234 --keypairgen --key-type EC:prime256v1\n" + tool + " --read-object --type pubkey --output-file " + m.Path("token.der"))

	file := keysStatus(m)["targets"].Keys[0]
	m.Run("keys", "new", "token", "--public-key", m.Path("token.der"), "--command", tool+" --pin env:PIN --sign --mechanism ECDSA --signature-format openssl")
	m.Run("keys", "add", "targets", "--public-key", m.Path("keys", "keys", "token.pub"))
	m.Run("keys", "revoke", file)
	require.NoError(t, os.Remove(m.Path("keys", "keys", "targets.pem")))
	m.Publish("1.0.0", []byte("from the token"))
	m.RollOut("--version", "1.0.0", "--to", "all")
	require.Equal(t, []string{"from the token", "from the token"}, []string{m.Installed("a1"), m.Installed("old")})

	require.Contains(t, fails(m, "keys", "rotate", "targets"), "is held by an external signing program")
	m.Env[1] = "PIN=0000"
	require.Contains(t, fails(m, "publish", m.Path("app.bin"), "--name", "app", "--version", "2.0.0"), "key token: pkcs11-tool has not signed")
}

// TestNodesKeepOldAgentsWithinTheLimit signs with a copy of the metadata from before the limit, as a thief could.
func TestNodesKeepOldAgentsWithinTheLimit(t *testing.T) {
	t.Parallel()
	m := withOldAgent(t)
	m.Run("keys", "delegate", "patches", "--name", "timer")
	before, err := signing.Open(m.Path("keys"), signing.Options{})
	require.NoError(t, err)
	health := func() string { out, _, _ := m.Try("health"); return out }
	const tooOld = "these agents are too old"
	require.NotContains(t, health(), tooOld)
	m.Run("keys", "delegate", "patches", "--patch-sets-only")
	require.Contains(t, m.Run("keys", "status"), "patches/* (patch sets only)")
	require.Contains(t, health(), tooOld+" to know that the role patches may sign only patch sets: old")

	script := filepath.Join(t.TempDir(), "install")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\n"), 0o755))
	require.Contains(t, fails(m, "publish", filepath.Dir(script), "--name", "patches", "--version", "1", "--type", "exec", "--role", "patches"),
		"a key that signs only patch sets cannot sign a payload of type exec")

	target := trusttest.Target("patches", "1", "patches.json", []byte("script"), strings.Repeat("0", 40), 1<<18)
	target.Custom.Install = &api.Install{Type: api.InstallExec, UnpackedSize: 1, UnpackedFiles: 1}
	file, err := before.AddTargets("patches", nil, []trust.Target{target}, time.Now())
	require.NoError(t, err)
	for path, body := range map[string]any{
		"POST /v1/artifacts":          api.PublishRequest{Name: "patches", Version: "1", Role: "patches", Targets: file},
		"PUT /v1/trust":               api.TrustUpdate{Roles: map[string][]byte{"patches": file}},
		"PUT /v1/trust/roles/patches": api.RoleUpdate{Targets: file},
	} {
		method, path, _ := strings.Cut(path, " ")
		require.ErrorContains(t, admin(m).Do(t.Context(), method, path, body, nil), "it may sign only patch sets", path)
	}

	t.Log("the released CLI keeps the limit and a withdrawal, and its agent accepts such metadata")
	m.Publish("1", []byte("one"))
	m.Run("artifacts", "withdraw", "app", "1")
	old := *m
	old.Bin = harness.ReleasedBinary(t, "b90709c")
	require.Contains(t, fails(&old, "publish", m.Path("app.bin"), "--name", "app", "--version", "1"), "its name stays used")
	old.Publish("2", []byte("two"))
	require.Contains(t, m.Run("keys", "status"), "patches/* (patch sets only)")
	require.Contains(t, string(harness.Must(os.ReadFile(m.Path("keys", "targets.json")))), `"x-redflag-withdrawn":["app/1"]`)
	m.RollOut("--version", "2", "--to", "all")
	require.Equal(t, "two", m.Installed("old"))
}
