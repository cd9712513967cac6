package daemon

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/agent/service"
)

func TestHandOverReadsOnlyTheDataDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("agent.yaml", []byte("later-key: true\ndata-dir: from-file\n"), 0o600))
	check := func(line, wantDir string, wantStarts bool) {
		root := &cobra.Command{Use: "redflag"}
		root.AddCommand(Commands()...)
		dir, starts := agentDirOf(root, strings.Fields(line))
		require.Equal(t, wantDir, dir, line)
		require.Equal(t, wantStarts, starts, line)
	}
	check("agent", "redflag-agent", true)
	check("agent --later value --later-switch --data-dir d --debug", "d", true)
	check("--config agent.yaml agent", "from-file", true)
	check("agent --config agent.yaml --data-dir=d", "d", true)
	check("agent --help --data-dir d", "d", false)
	check("agent hold --later", service.DefaultDataDir, false)
	check("agent later-command", service.DefaultDataDir, false)
	check("agent prove --data-dir d", "", false)
	check("agent packages enable --data-dir d", "", false)
	check("node --data-dir d", "", false)
	check("unknown", "", false)
	t.Setenv("REDFLAG_DATA_DIR", "from-env")
	check("agent --config agent.yaml", "from-env", true)
}
