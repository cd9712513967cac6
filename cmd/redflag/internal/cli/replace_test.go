package cli_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/cmd/redflag/internal/cli"
)

func TestMayReplace(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "nightly")
	require.NoError(t, cli.MayReplace(file, "a snapshot", "RFSNAP"))
	require.ErrorContains(t, cli.MayReplace(dir, "a snapshot", "RFSNAP"), "is not a snapshot")
	for content, replaced := range map[string]bool{"": true, "RFS": true, "RFSNAP01…": true, "the passphrase\n": false} {
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		require.Equal(t, replaced, cli.MayReplace(file, "a snapshot", "RFSNAP") == nil, content)
	}
}
