package cluster

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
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
	m.Run("operator", "renew")
	var operators []api.Operator
	m.RunJSON(&operators, "operator", "list")
	require.Len(t, operators, 1)
	require.Zero(t, operators[0].ExpiresAt, "the founder's key does not expire")

	_, said, err := m.Try("backup", mine, "--data-dir", m.Path("n1"))
	require.Error(t, err)
	require.Contains(t, said, "is not a backup")
	m.Run("backup", m.Path("b"), "--data-dir", m.Path("n1"))
	m.Env[2] = "REDFLAG_PASSPHRASE=Gru\u0308\u00dfe" // as another system spells it
	require.Contains(t, m.Run("backup", "verify", m.Path("b")), "with 1 payload")
	node.Kill()
	require.NoError(t, os.RemoveAll(m.Path("n1")))
	output := m.Run("restore", m.Path("b"), "--data-dir", m.Path("n1"), "--yes")
	require.Contains(t, output, "directory  "+m.Path("n1"))
	advised := regexp.MustCompile(`start the node: redflag (.*)`).FindStringSubmatch(output)
	require.NotNil(t, advised, output)
	m.Start("restored", strings.Fields(advised[1])...)
	m.Retry("the node is back", "nodes")
	require.Equal(t, node.Runtime.Mesh, m.HealthOf("n1").Peers[0].MeshAddr)
	refused()
}

// TestRestoreWithoutPayloads has one version that a machine still has, and one that must be published again.
func TestRestoreWithoutPayloads(t *testing.T) {
	tier.Release(t, "restores a cluster, and waits for a payload to return from a machine")
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	m.Publish("1", []byte("one"))
	m.RollOut("--version", "1", "--to", "agent:a1")
	large := make([]byte, 1<<20)
	_, _ = rand.Read(large)
	m.Publish("2", large)
	m.Env = []string{"REDFLAG_PASSPHRASE=a backup is kept away from the nodes"}
	m.Run("backup", m.Path("b"), "--data-dir", m.Path("n1"), "--no-payloads")
	require.Less(t, harness.Must(os.Stat(m.Path("b"))).Size(), int64(len(large)/2))
	require.Contains(t, m.Run("backup", "verify", m.Path("b")), "it can be restored, with 0 payloads; 2 missing")

	m.First.Kill()
	require.NoError(t, os.RemoveAll(m.Path("n1")))
	m.Run("restore", m.Path("b"), "--data-dir", m.Path("n1"), "--yes")
	m.First.Start()
	m.Retry("the node is back", "artifacts", "show", "app", "2")
	m.Agent("a2", "eu", m.First)
	m.RollOut("--version", "1", "--to", "agent:a2")
	require.Equal(t, "one", m.Installed("a2"))

	require.NoError(t, os.WriteFile(m.Path("next.bin"), large[1:], 0o600))
	publish := []string{"publish", m.Path("next.bin"), "--name", "app", "--version", "3"}
	_, said, err := m.Try(publish...)
	require.Error(t, err, "a delta needs version 2")
	require.Contains(t, said, "if that version is lost, publish with --deltas 0")
	m.Run(append(publish, "--deltas", "0")...)

	// a2 can get version 1 from a1 before the node does, and the node must serve it for the delta.
	m.Retry("the node has version 1 again", "bundle", "export", m.Path("one.tar"), "--only", "app/1")
	m.Publish("2", large)
	m.RollOut("--version", "2", "--to", "agent:a2")
	require.True(t, m.Has("a2", string(large)))
}

// TestRestoreAfterCertificatesHaveExpired has a machine that the backup knows, and one that has enrolled since.
func TestRestoreAfterCertificatesHaveExpired(t *testing.T) {
	tier.Release(t, "waits for certificates to expire")
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	const life = 20 * time.Second
	m.Run("settings", "set", "trust.certificate_life="+life.String())
	left := func(id string) time.Duration { return time.Until(certificate(m, id).NotAfter) }
	m.Run("ca", "rotate") // makes the node replace its first certificate, which is valid for a week
	m.Eventually("the node has a short certificate", func() bool {
		var ca caStatus
		m.RunJSON(&ca, "ca", "status")
		return ca.Stage == "" && left("n1") <= life
	})
	known := m.Agent("known", "eu", m.First)
	m.Publish("1", []byte("one"))
	m.Env = []string{"REDFLAG_PASSPHRASE=a backup is kept away from the nodes"}
	m.Run("backup", m.Path("b"), "--data-dir", m.Path("n1"))
	late := m.Agent("late", "eu", m.First)
	m.AwaitIdle(2)
	m.First.Kill()
	known.Kill()
	late.Kill()
	m.Eventually("all certificates have expired", func() bool { return max(left("n1"), left("known"), left("late")) < 0 })

	require.NoError(t, os.RemoveAll(m.Path("n1")))
	require.Contains(t, m.Run("backup", "verify", m.Path("b")), "it can be restored")
	m.Run("restore", m.Path("b"), "--data-dir", m.Path("n1"), "--yes")
	m.First.Start()
	m.Retry("the node is back", "artifacts", "show", "app", "1")
	known.Start()
	m.Agent("late", "eu", m.First) // with a new token
	m.AwaitIdle(2)
	require.Equal(t, map[string]int{"succeeded": 2}, m.RollOut("--version", "1", "--to", "all").Counts)
	for _, id := range []string{"n1", "known", "late"} {
		require.Positive(t, left(id), id)
	}
}
