package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestBadInputOfCommands: each mistake gets its own exit code, says what to do next, and
// changes nothing.
func TestBadInputOfCommands(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Publish("1.0.0", harness.Random(1, 64<<10))
	before := m.Run("artifacts", "--json")
	empty := m.Path("empty")
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	large := m.Path("large")
	require.NoError(t, os.WriteFile(large, harness.Random(1, 2<<20), 0o600))
	m.Run("settings", "set", "payload.max_size=1MiB")

	for _, tc := range []struct {
		args string
		code int
		says string
	}{
		{"rollout create app --version 1.0.0 --to everyone", 2, "write agent:everyone, or region:everyone"},
		{"rollout create app --version 9.9.9 --to all", 3, "9.9.9"},
		{"rollout create app --version 1.0.0 --to region:mars", 2, "next:"},
		{"publish " + m.Path("missing") + " --name app --version 2.0.0", 2, "next:"},
		{"publish " + empty + " --name app --version 2.0.0", 2, "empty"},
		{"publish " + large + " --name app --version 2.0.0", 1, "payload.max_size"},
		{"publish " + large + " --name ../app --version 2.0.0", 2, "not a valid name"},
		{"settings set poll.idle=1ns", 2, "minimum"},
		{"settings set agent.download_limit=0", 2, "write unlimited"},
		{"settings set site.monthly_limit=0B", 2, "write unlimited"},
		{"demo --limit 0", 2, "write unlimited"},
		{"agent --data-dir " + m.Path("x") + " --upload-limit 0", 2, "write unlimited"},
		{"agent --data-dir " + m.Path("x") + " --window 02:00-05:00", 2, "names no time zone"},
		{"settings set nonsense=1", 2, "redflag settings"},
		{"agents nobody", 3, "redflag agents"},
		{"rollout show nothing", 3, "redflag rollout list"},
		{"commands --state dreaming", 2, "use one of"},
		{"agents --credential " + empty, 2, "credential"},
		{"agents --bogus", 2, "--help"},
		{"agent --data-dir " + m.Path("x") + " --region eu --node " + n1.Runtime.Mesh + " --token rf1.wrong", 2, "token"},
	} {
		out, errOut, err := m.Try(strings.Fields(tc.args)...)
		require.Error(t, err, tc.args)
		require.Contains(t, err.Error(), "exit status "+string(rune('0'+tc.code)), "%s\n%s%s", tc.args, out, errOut)
		require.Contains(t, errOut, tc.says, tc.args)
	}
	require.Equal(t, before, m.Run("artifacts", "--json"), "nothing changed")
}
