package daemon

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestHandOverReadsOnlyTheDataDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("agent.yaml", []byte("later-key: true\ndata-dir: from-file\n"), 0o600))
	check := func(line, wantDir string) {
		root := &cobra.Command{Use: "redflag"}
		root.AddCommand(Commands()...)
		dir := agentDirOf(root, strings.Fields(line))
		require.Equal(t, wantDir, dir, line)
	}
	check("agent", "redflag-agent")
	check("agent --later value --later-switch --data-dir d --debug", "d")
	check("--config agent.yaml agent", "from-file")
	check("agent --config agent.yaml --data-dir=d", "d")
	check("agent --help --data-dir d", "")
	check("agent hold --later", "")
	check("agent later-command", "")
	check("agent prove --data-dir d", "")
	check("agent packages enable --data-dir d", "")
	check("node --data-dir d", "")
	check("unknown", "")
	t.Setenv("REDFLAG_DATA_DIR", "from-env")
	check("agent --config agent.yaml", "from-env")
}
