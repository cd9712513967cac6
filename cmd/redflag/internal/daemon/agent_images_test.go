package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
)

func TestImagesEnableRecallsItsFlags(t *testing.T) {
	dir := t.TempDir()
	dryRun := func(flags ...string) (string, error) {
		var out strings.Builder
		cmd := newAgentImagesEnable()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(append(flags, "--podman", "--dry-run", "--data-dir", dir))
		err := cmd.Execute()
		return out.String(), err
	}
	address := images.AddressFile(dir)
	require.NoError(t, os.MkdirAll(filepath.Dir(address), 0o700))
	require.NoError(t, images.SetAddedRegistries(dir, []string{"own.example.org"}))
	require.NoError(t, os.WriteFile(address, []byte("127.0.0."), 0o600))

	_, err := dryRun()
	require.ErrorContains(t, err, "cannot read the --listen of the last run")

	out, err := dryRun("--listen", "127.0.0.1:7528")
	require.NoError(t, err)
	require.Contains(t, out, "127.0.0.1:7528")
	require.Contains(t, out, "own.example.org")
}
