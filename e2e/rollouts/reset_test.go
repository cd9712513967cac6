package rollouts

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
)

// followHint runs the commands that the last error in the log of an agent names, in their order.
func followHint(m *harness.Mesh, log string) {
	m.T.Helper()
	hints := regexp.MustCompile(`(?m)^  next: .*$`).FindAllString(m.Log(log), -1)
	require.NotEmpty(m.T, hints)
	commands := regexp.MustCompile(`redflag (agents revoke \S+|agent reset-identity --data-dir \S+)`).FindAllStringSubmatch(hints[len(hints)-1], -1)
	require.Len(m.T, commands, 2)
	for _, c := range commands {
		m.Run(regexp.MustCompile(`[^\s,]+`).FindAllString(c[1], -1)...)
	}
}

// TestNewIdentityKeepsVersions: an agent whose key others may have read, and one that moves to
// another region, start again after the steps that their errors name. Nothing is downloaded again.
func TestNewIdentityKeepsVersions(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	a1 := m.Agent("a1", "eu", n1)
	m.Publish("1.0.0", []byte("one"))
	m.Eventually("the agent polls", func() bool { return regexp.MustCompile(`a1 +eu .* idle `).MatchString(m.Run("agents")) })
	m.RollOut("--version", "1.0.0", "--to", "all")
	require.Zero(t, a1.Stop())

	require.NoError(t, os.Chmod(m.Path("a1", "identity", "key.pem"), 0o644))
	a1.Start()
	<-a1.Done
	followHint(m, "a1")
	a1 = m.Agent("a1", "eu", n1)
	m.Eventually("the agent has a new key", func() bool { return strings.Count(m.Log("a1"), "agent enrolled") == 2 })
	require.Zero(t, a1.Stop())

	m.Node("n2", "ap", "--join", n1.Runtime.Mesh, "--non-voter", "--token", m.Run("token", "create", "--kind", "node"))
	<-m.Agent("a1", "ap", n1).Done
	followHint(m, "a1")
	m.Start("a1-ap", "agent", "--id", "a1-ap", "--region", "ap", "--data-dir", m.Path("a1"), "--node", n1.Runtime.Mesh,
		"--swarm-listen", "127.0.0.1:0", "--token", m.Run("token", "create"))
	m.Eventually("the agent polls the node of its region", func() bool {
		return regexp.MustCompile(`a1-ap +ap .* idle .* n2 .* app 1\.0\.0`).MatchString(m.Run("agents"))
	})
	require.NotContains(t, m.Log("a1-ap"), telemetry.MessagePayloadDownloaded)
}
