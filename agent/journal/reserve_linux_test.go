package journal

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// Another program fills the disk while a command runs.
func TestFullDiskLeavesRoomForTheJournal(t *testing.T) {
	disk := smallDisk(t)
	path := filepath.Join(disk, "journal.db")
	j := testJournal(t, path)
	accept(t, j, command(1))
	require.ErrorIs(t, os.WriteFile(filepath.Join(disk, "other"), make([]byte, 8<<20), 0o600), syscall.ENOSPC)

	accept(t, j, command(2))
	for e := next(t, j); e != nil; e = next(t, j) {
		require.NoError(t, j.Start(e))
		require.NoError(t, j.Save(e))
		require.NoError(t, j.Finish(e, api.StateFailed, &api.Failure{Class: api.ErrorDisk, Message: "full"}))
	}
	require.NoError(t, j.Close())
	require.Len(t, outbox(t, testJournal(t, path)), 4)
}

// A report that a node has accepted is not sent with every poll while it cannot be removed.
func TestReportsOnAReadOnlyDisk(t *testing.T) {
	disk := smallDisk(t)
	path := filepath.Join(disk, "journal.db")
	j := testJournal(t, path)
	accept(t, j, command(1))
	e := next(t, j)
	require.NoError(t, j.Start(e))
	require.NoError(t, j.Finish(e, api.StateSucceeded, nil))
	require.NoError(t, j.Close())
	require.NoError(t, unix.Mount("", disk, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))

	j = testJournal(t, path)
	reports, err := j.Reports(1)
	require.NoError(t, err)
	require.NoError(t, j.RemoveReports([]string{reports[0].ID}))
	reports, err = j.Reports(1)
	require.NoError(t, err)
	require.Equal(t, api.StateSucceeded, reports[0].State)
	_, err = j.Accept([]api.Command{command(2)})
	require.ErrorIs(t, err, syscall.EROFS)
}

func smallDisk(t *testing.T) string {
	t.Helper()
	tier.Root(t)
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=4m"); err != nil {
		tier.Missing(t, "this machine mounts no tmpfs: "+err.Error())
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	return disk
}
