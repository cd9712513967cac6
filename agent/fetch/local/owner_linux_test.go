package local

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// The owner of apt's directory can plant symlinks in it. A transport that runs as root must
// not write through them.
func TestPlantedLinksAreNotFollowed(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	const apt = 12345 // any user without rights
	folder, secret := t.TempDir(), filepath.Join(t.TempDir(), "shadow")
	for dir := folder; dir != "/" && dir != os.TempDir(); dir = filepath.Dir(dir) {
		require.NoError(t, os.Chmod(dir, 0o755))
	}
	require.NoError(t, os.Chown(folder, apt, 0))
	require.NoError(t, os.WriteFile(secret, []byte("root's"), 0o600))
	path := filepath.Join(folder, "bash.deb")
	require.NoError(t, os.Symlink(secret, path+partSuffix))
	require.NoError(t, os.Symlink(secret, path))

	require.NoError(t, save(path, strings.NewReader("package"), 7, func(int64) {}))
	b, err := os.ReadFile(secret)
	require.NoError(t, err)
	require.Equal(t, "root's", string(b))
	info, err := os.Lstat(path)
	require.NoError(t, err)
	require.True(t, info.Mode().IsRegular())
	require.EqualValues(t, apt, info.Sys().(*syscall.Stat_t).Uid)

	// The link leads to a directory that only root may write to.
	require.NoError(t, os.Symlink(filepath.Dir(secret), filepath.Join(folder, "away")))
	require.Error(t, asOwner(folder, func() error { return os.WriteFile(filepath.Join(folder, "away", "new"), nil, 0o600) }))
}
