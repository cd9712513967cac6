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
