package signing

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestOldCopyOfTheKeysIsRefused restores a cluster whose machine has seen a later signature than the saved keys have.
func TestOldCopyOfTheKeysIsRefused(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	node := m.Found()
	m.Agent("a1", "eu", node)
	m.Publish("1", []byte("one"))
	m.AwaitIdle(1)
	m.Run("snapshot", "save", m.Path("nightly"))
	require.NoError(t, os.CopyFS(m.Path("saved"), os.DirFS(m.Path("keys"))))
	m.Publish("2", []byte("two"))
	m.RollOut("--version", "2", "--to", "all")
	node.Kill()
	m.Run("snapshot", "restore", m.Path("nightly"), "--data-dir", m.Path("n1"), "--yes")
	node.Start()
	m.Eventually("the agent has polled", func() bool {
		out, _, _ := m.Try("agents", "show", "a1", "--json")
		return strings.Contains(out, `"targets": 3`)
	})

	_, said, err := m.Try("keys", "renew", "targets", "--keys", m.Path("saved"))
	require.Error(t, err)
	require.Contains(t, said, "it has version 2 of targets, and agent a1 has seen version 3")
	m.Run("keys", "renew", "targets", "--keys", m.Path("saved"), "--force")
}

// TestRestoreKeepsAWithdrawal also has a policy, which returns its role to the cluster and then waits for a person.
func TestRestoreKeepsAWithdrawal(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	node := m.Found()
	m.Run("keys", "delegate", "patches", "--patch-sets-only", "--name", "timer")
	m.Publish("1", []byte("one"))
	m.Run("snapshot", "save", m.Path("nightly"))
	m.Run("artifacts", "withdraw", "app", "1")
	node.Kill()
	m.Run("snapshot", "restore", m.Path("nightly"), "--data-dir", m.Path("n1"), "--yes")
	node.Start()
	m.Retry("the restored cluster has the version", "artifacts", "show", "app", "1")
	m.Retry("it gets what was signed since", "keys", "renew", "targets")
	require.Contains(t, fails(m, "artifacts", "show", "app", "1"), "is not published")

	require.NoError(t, os.WriteFile(m.Path("daily.yaml"), []byte("when: daily UTC"), 0o600))
	out, errOut, err := m.Try("patches", "run", "-f", m.Path("daily.yaml"))
	require.Error(t, err)
	require.Contains(t, out, `renewed the signature of the patch sets (signed as "patches")`)
	require.Contains(t, errOut, "nothing starts while the restore of the cluster is not resolved")
}
