package daemon

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/node"
	"redflag/node/identity"
	"redflag/node/nodetest"
)

func TestNodeServiceKeepsItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redflag", "node.yaml")
	install := func(args ...string) bool {
		var cfg node.Config
		cmd := &cobra.Command{}
		cmd.Flags().String("config", "", "")
		addNodeFlags(cmd, &cfg)
		require.NoError(t, cmd.ParseFlags(args))
		values, err := nodeValues(cmd, &cfg, file, true)
		require.NoError(t, err)
		changed, err := writeNodeConfig(file, values)
		require.NoError(t, err)
		return changed
	}
	require.True(t, install("--mesh-advertise=typo", "--id=007", "--token=secret", "--join=a:1,b", "--api-listen=:443"))
	require.False(t, install())
	require.True(t, install("--mesh-advertise=2001:db8::1"))
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.YAMLEq(t, `{id: "007", region: default, join: ["a:1", "b:7420"], api-listen: ":443",
  mesh-listen: "0.0.0.0:7420", mesh-advertise: "[2001:db8::1]:7420"}`, string(written))
}

func TestFromTheNodesLineToTheFirstBackup(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(name, t.TempDir())
	}
	t.Setenv("REDFLAG_PASSPHRASE", "correct horse")
	n := nodetest.Start(t)
	cfg := &node.Config{DataDir: n.Dir, MeshAdvertise: n.Mesh}
	dir := t.TempDir()
	backUp := func(patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		return dailyBackup(cmd, n.Dir, dir)
	}
	var out bytes.Buffer
	paste := func(line string) error {
		root := &cobra.Command{}
		root.AddCommand(keys.Commands()...)
		root.SetIn(strings.NewReader(line))
		root.SetOut(&out)
		root.SetErr(&out)
		root.SetArgs([]string{"keys", "init", "--credential", "-", "--plain-keys"})
		return root.ExecuteContext(t.Context())
	}
	line, err := awaitStart(t.Context(), cfg)
	require.NoError(t, err)
	require.ErrorIs(t, backUp(300*time.Millisecond), context.DeadlineExceeded, "the backup waits for the keys")

	require.NoError(t, paste(line))
	require.Regexp(t, `(?s)both ports answer.*seems to run a node.*enrol\.sh.*patches setup`, out.String())
	require.NotContains(t, out.String(), "rf1.")
	const repeated = "set up already"
	require.NotContains(t, out.String(), repeated)
	key := api.NewOperatorKey("rf-other", api.Founder)
	other, err := cli.CredentialLine(identity.Credential{Servers: []string{n.API}, Key: &key})
	require.NoError(t, err)
	require.Equal(t, api.CodeConflict, api.CodeOf(paste(other)))
	require.NoError(t, paste(line), "the admin's new key is kept")
	require.Contains(t, out.String(), repeated)

	line, err = awaitStart(t.Context(), cfg)
	require.NoError(t, err)
	require.Empty(t, line, "the node's own key no longer works")
	require.NoError(t, backUp(time.Minute))
	require.NoFileExists(t, filepath.Join(n.Dir, "operator.json"))
	require.FileExists(t, filepath.Join(dir, n.Operator.Key.Cluster+".backup"))
}
