package fetch

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/testing/tier"
)

// Such a machine would win the election, fail, and pause for neighbours that fail in the same way.
func TestMachineWithoutSumsDoesNotOfferToRebuild(t *testing.T) {
	tier.Programs(t, "xz")
	f := offlineFetcher(t)
	f.rebuilds.memory = func() (int64, bool) { return 1 << 30, true }
	c := api.Content{Size: 1 << 20}
	b := &base{installed: &pkgbase.Installed{Package: pkgbase.Package{Name: "tool", Arch: "all"}, Admin: t.TempDir()}}
	require.ErrorIs(t, f.deltas.checkMayRebuild(c, b), pkgbase.ErrChanged)
	info := filepath.Join(b.installed.Admin, "info")
	require.NoError(t, os.Mkdir(info, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(info, "tool.md5sums"), nil, 0o600))
	require.NoError(t, f.deltas.checkMayRebuild(c, b))
}
