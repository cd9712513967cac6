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

// TestKeyInAToken replaces the targets key by one that SoftHSM has generated.
func TestKeyInAToken(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "softhsm2-util", "pkcs11-tool")
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	m.AwaitIdle(1)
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
	require.Equal(t, "from the token", m.Installed("a1"))

	require.Contains(t, fails(m, "keys", "rotate", "targets"), "is held by an external signing program")
	m.Env[1] = "PIN=0000"
	require.Contains(t, fails(m, "publish", m.Path("app.bin"), "--name", "app", "--version", "2.0.0"), "key token: pkcs11-tool has not signed")
}

// TestNodesEnforceTheLimitOfARole signs with a copy of the metadata from before the limit, as a thief could.
func TestNodesEnforceTheLimitOfARole(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	m.Run("keys", "delegate", "patches", "--name", "timer")
	before, err := signing.Open(m.Path("keys"), signing.Options{})
	require.NoError(t, err)
	m.Run("keys", "delegate", "patches", "--patch-sets-only")
	require.Contains(t, m.Run("keys", "status"), "patches/* (patch sets only)")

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
}
