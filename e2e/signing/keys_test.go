package signing

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/trust/signing"
)

// TestKeyCeremony: two of three people publish and change keys with the binary
// alone; an agent follows through a new root and a new online key.
func TestKeyCeremony(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.First = m.Node("n1", "eu")
	m.Retry("the first node makes the keys", "keys", "init", "--root-keys", "3", "--root-threshold", "2", "--targets-keys", "3", "--targets-threshold", "2")
	m.Run("settings", "set", "poll.idle=1s", "poll.pending=300ms", "rollout.soak=0s")
	bob := m.Path("bob")
	require.NoError(t, os.CopyFS(bob, os.DirFS(m.Path("keys"))))
	for dir, others := range map[string]string{m.Path("keys"): "23", bob: "13"} {
		for _, other := range others {
			files, err := filepath.Glob(filepath.Join(dir, "keys", "*-"+string(other)+".*"))
			require.NoError(t, err)
			for _, f := range files {
				require.NoError(t, os.Remove(f))
			}
		}
	}
	m.Agent("a1", "eu", m.First)

	payload := m.Path("app.bin")
	publish := func(version string) {
		t.Helper()
		require.NoError(t, os.WriteFile(payload, []byte("version "+version), 0o600))
		_, errOut, err := m.Try("publish", payload, "--name", "app", "--version", version)
		require.Error(t, err)
		require.Contains(t, errOut, "more signatures are needed")
		_, errOut, err = m.Try("keys", "push")
		require.Error(t, err)
		require.Contains(t, errOut, "not enough keys have signed")
		m.Run("keys", "sign", "--keys", bob, "--staged", m.Path("keys", "staged"), "--yes")
		m.Run("keys", "push")
		require.Equal(t, "done", m.RollOut("--version", version, "--to", "all").State)
	}
	publish("1.0.0")
	m.Run("keys", "rotate", "online")
	staged := func() []signing.Standing {
		var status struct{ Staged []signing.Standing }
		m.RunJSON(&status, "keys", "status")
		return status.Staged
	}
	require.NotEmpty(t, staged())
	require.Contains(t, m.Run("keys", "status"), "1 of 2")
	require.Regexp(t, `(?m)^timestamp .* - +\d+$`, m.Run("keys", "status"), "the nodes renew it, so it has no date")
	m.Run("keys", "sign", "--keys", bob, "--staged", m.Path("keys", "staged"), "--yes")
	m.Run("keys", "push")
	require.Empty(t, staged())
	m.Run("keys", "status", "--keys", bob) // brings Bob's metadata up to the new root
	publish("1.1.0")
	require.Contains(t, m.Installed("a1"), "1.1.0")
}
