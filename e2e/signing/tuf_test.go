package signing

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// A TUF client that knows nothing of RedFlag verifies and downloads a payload, with the
// commands of docs/operations/standard-clients.md.
func TestStandardTUFClient(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "curl")
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Publish("1.4.0", []byte("one payload for every client"))
	require.NoError(t, os.Symlink(m.Bin, m.Path("redflag")))
	script := "set -euo pipefail\n" + strings.Join(harness.ShBlocks(t, harness.Repository+"/docs/operations/standard-clients.md"), "\n")
	script = strings.ReplaceAll(script, "http://127.0.0.1:7421", n1.Runtime.API)
	script = strings.ReplaceAll(script, "go run ./examples/tuf", "go run "+harness.Repository+"/examples/tuf --node "+n1.Runtime.API+" --dir "+m.Dir)
	script = strings.ReplaceAll(script, "root.json", m.Path("root.json"))
	script = strings.ReplaceAll(script, "1."+m.Path("root.json"), "1.root.json")
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "PATH="+m.Dir+":"+os.Getenv("PATH"),
		"REDFLAG_CREDENTIAL="+m.Path("n1", "operator.json"), "REDFLAG_KEYS="+m.Path("keys"), "REDFLAG_PLAIN_KEYS=true")
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	require.NoError(t, err, "%s%s", out, &problems)

	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	sum, _, _ := strings.Cut(lines[0], " ")
	require.Contains(t, strings.Join(lines[1:], "\n"), sum, "keys status prints the hash of the root")
	got, err := os.ReadFile(lines[len(lines)-1])
	require.NoError(t, err)
	require.Equal(t, "one payload for every client", string(got))
}
