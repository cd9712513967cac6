package poll

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// A machine whose disk is full of seeded payloads gets commands: the first one removes them.
func TestSeededPayloadsDoNotDegrade(t *testing.T) {
	tier.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4m"); err != nil {
		tier.Missing(t, "this machine mounts no tmpfs: "+err.Error())
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	require.Contains(t, Readiness(t.Context(), dir, 0, packages.Of(&system.System{}), nil, nil).Degraded, "the disk is full")
	require.Empty(t, api.Gates{}.Closed(Readiness(t.Context(), dir, 2<<30, packages.Of(&system.System{}), nil, nil), 0))
}
