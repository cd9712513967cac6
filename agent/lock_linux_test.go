package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A child process has all files of its parent until it has started its program. A copy of the descriptor stands for it.
func TestUnlockDoesNotWaitForAChildProcess(t *testing.T) {
	dir := t.TempDir()
	unlock, err := lockDir(dir)
	require.NoError(t, err)
	inherited, err := unix.FcntlInt(descriptorOf(t, filepath.Join(dir, "lock")), unix.F_DUPFD_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(inherited)

	_, err = lockDir(dir)
	require.ErrorContains(t, err, "another agent runs")
	unlock()
	unlock, err = lockDir(dir)
	require.NoError(t, err)
	unlock()
}

// descriptorOf returns the number under which this process has opened a file.
func descriptorOf(t *testing.T, path string) uintptr {
	t.Helper()
	links, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	for _, link := range links {
		if target, _ := os.Readlink(link); target == path {
			fd, err := strconv.Atoi(filepath.Base(link))
			require.NoError(t, err)
			return uintptr(fd)
		}
	}
	require.FailNow(t, path+" is not open")
	return 0
}

// The machine's first binary locks with flock(2), whichever release it is.
func TestLockIsThatOfTheFirstBinary(t *testing.T) {
	dir := t.TempDir()
	first, err := os.Create(filepath.Join(dir, "lock"))
	require.NoError(t, err)
	defer first.Close()
	unlock, err := lockDir(dir)
	require.NoError(t, err)
	require.ErrorIs(t, unix.Flock(int(first.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK)
	unlock()

	require.NoError(t, unix.Flock(int(first.Fd()), unix.LOCK_EX|unix.LOCK_NB))
	_, err = lockDir(dir)
	require.ErrorContains(t, err, "another agent runs")
}
