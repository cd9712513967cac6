package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestExamplesRunAsTheyStand starts every configuration of examples/, with
// nothing changed but the directory of its data.
func TestExamplesRunAsTheyStand(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	examples, err := filepath.Abs(harness.Repository + "/examples")
	require.NoError(t, err)
	run := func(dir, role, file string, args ...string) *harness.Proc {
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		p := m.Start(dir, append([]string{role, "--config", filepath.Join(examples, file), "--data-dir", m.Path(dir)}, args...)...)
		if role == "node" {
			m.Eventually(name+" runs", func() bool { return harness.ReadJSON(m.Path(dir, "runtime.json"), &p.Runtime) == nil })
		}
		return p
	}
	run("n1", "node", "three-regions/eu-west.yaml") // the harness looks for the credential there
	token := m.Run("token", "create", "--kind", "node", "--seats", "2")
	run("n2", "node", "three-regions/us-east.yaml", "--token", token)
	run("n3", "node", "three-regions/ap-south.yaml", "--token", token)
	m.Run("keys", "init")
	run("kiosk", "agent", "three-regions/agent.yaml", "--token", m.Run("token", "create", "--allow-label", "role"))
	van := run("van", "agent", "capped-agent/agent.yaml", "--token", m.Run("token", "create", "--allow-label", "link"))
	m.Eventually("both agents poll", func() bool {
		out := m.Run("agents")
		return strings.Contains(out, "role=kiosk") && strings.Contains(out, "link=metered") && strings.Count(out, " idle ") == 2
	})
	m.AwaitLog("van", `"download_limit":"2mbit"`)
	m.Run("settings", "set", "agent.download_limit=1mbit", "agent.upload_limit=1mbit", "poll.idle=1s")
	van.Kill()
	van.Start() // its first poll brings the settings
	m.Eventually("the stricter of two caps holds", func() bool {
		return strings.Contains(m.Log("van"), `"download_limit":"1mbit"`) && !strings.Contains(m.Log("van"), `"upload_limit":"1mbit"`)
	})
}

// TestConfigLayers: a flag wins over the environment, the environment over the
// file, and a key that is no flag is refused.
func TestConfigLayers(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	file := m.Path("config.yaml")
	write := func(s string) { require.NoError(t, os.WriteFile(file, []byte(s), 0o600)) }
	write("json: true\n")
	require.Contains(t, m.Run("version", "--config", file), `"version"`)
	m.Env = []string{"REDFLAG_JSON=false"}
	require.NotContains(t, m.Run("version", "--config", file), `"version"`)
	require.Contains(t, m.Run("version", "--config", file, "--json"), `"version"`)

	write("jsno: true\n")
	_, errOut, err := m.Try("version", "--config", file)
	require.ErrorContains(t, err, "exit status 2")
	require.Contains(t, errOut, "jsno")
	write("json: [\n")
	_, _, err = m.Try("version", "--config", file)
	require.ErrorContains(t, err, "exit status 2")
}
