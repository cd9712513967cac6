//go:build linux

package holds

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/api"
	"redflag/internal/testing/testwait"
)

func newMachine(t *testing.T) Machine {
	t.Helper()
	m := Of(t.TempDir())
	require.Error(t, m.Check())
	require.NoError(t, m.MakeFolders())
	require.NoError(t, m.Check())
	return m
}

func TestLockEndsWithItsHolder(t *testing.T) {
	w := &Watch{Machine: newMachine(t)}
	path := filepath.Join(w.dataDir, dirHolds, "till.lock")
	require.NoError(t, os.WriteFile(path, []byte("a sale\x1b[2J\r\nsecond line"), 0o600))
	require.NoError(t, os.Symlink(path, path+".link"))
	require.Empty(t, w.Current(), "a file alone holds nothing")

	application := exec.Command("sh", "-c", `exec 9<"$0"; flock 9; exec sleep 60`, path)
	require.NoError(t, application.Start())
	require.Eventually(t, func() bool { return len(w.Current()) > 0 }, testwait.Patience, 5*time.Millisecond)
	held := w.Current()
	require.Len(t, held, 1)
	require.Regexp(t, `^till.lock since \S+ \S+ UTC: a sale \[2J$`, held[0].String())
	require.Equal(t, held, w.Current())

	require.NoError(t, application.Process.Kill())
	_ = application.Wait()
	require.Eventually(t, func() bool { return len(w.Current()) == 0 }, testwait.Patience, 5*time.Millisecond)
}

func TestRecordLockHolds(t *testing.T) {
	m := newMachine(t)
	f, err := os.Create(filepath.Join(m.dataDir, dirHolds, "java.lock"))
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	require.Equal(t, []Hold{{By: "java.lock"}}, m.Current())
}

func TestAdministratorsHold(t *testing.T) {
	m := newMachine(t)
	require.NoError(t, m.Hold(time.Hour, "stocktaking"))
	require.Equal(t, "stocktaking", m.Current()[0].Reason)
	require.NoError(t, os.WriteFile(filepath.Join(m.dataDir, dirHolds, fileAdministrator), []byte("{"), 0o600))
	require.Contains(t, m.Current()[0].Reason, "cannot be read", "damage is no permission")
	for range 2 {
		require.NoError(t, m.Release())
	}
	require.Empty(t, m.Current())
}

func TestHookThatFailsOrIsOverridden(t *testing.T) {
	m := newMachine(t)
	for name, script := range map[string]string{"1-busy": "exit 75", "2-broken": "echo no disk; exit 1", "1-busy.dpkg-old": "exit 2"} {
		require.NoError(t, os.WriteFile(filepath.Join(m.dataDir, dirHooks, name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	hooks, err := m.Hooks()
	require.NoError(t, err)
	hold, err := Before(t.Context(), hooks, &api.Command{}, true)
	require.Nil(t, hold)
	require.EqualError(t, err, "a hook failed before the change: 2-broken: exit status 1: no disk")
}

func TestTakenLockKeepsApplicationsOut(t *testing.T) {
	w := &Watch{Machine: newMachine(t)}
	path := filepath.Join(w.dataDir, dirHolds, "till.lock")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Chmod(path, 0o666))
	java, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(t, err)
	defer java.Close()
	free := func() []bool {
		record := unix.Flock_t{Type: unix.F_WRLCK}
		require.NoError(t, unix.FcntlFlock(java.Fd(), unix.F_OFD_GETLK, &record))
		return []bool{exec.Command("flock", "--nonblock", "--shared", path, "true").Run() == nil, record.Type == unix.F_UNLCK}
	}
	require.Empty(t, w.Take())
	require.Empty(t, w.Current(), "the agent does not hold itself up")
	require.Equal(t, []bool{false, false}, free())
	w.Free()
	require.Equal(t, []bool{true, true}, free())

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.EqualValues(t, 0o660, info.Mode().Perm(), "other users cannot lock it")
}

func TestHooksAsPeopleSaveThem(t *testing.T) {
	for content, want := range map[string]string{
		"#!/bin/sh\r\nexit 0\r\n":         "(CRLF)",
		"#!/usr/bin/env sh\r\nexit 0\r\n": "(CRLF)",
		"\uFEFF#!/bin/sh\nexit 0\n":       "byte order mark",
		"exit 0\n":                        "#!/bin/sh",
		"#!/bin/fish4\n":                  "needs /bin/fish4",
		"#!/bin/sh\n":                     "chmod +x",
	} {
		m, mode := newMachine(t), os.FileMode(0o700)
		if want == "chmod +x" {
			mode = 0o600
		}
		require.NoError(t, os.WriteFile(filepath.Join(m.dataDir, dirHooks, "10-till"), []byte(content), mode))
		require.NoError(t, os.WriteFile(filepath.Join(m.dataDir, dirHooks, "README"), []byte("Hooks of the till.\n"), mode))
		hooks, err := m.Hooks()
		require.NoError(t, err)
		require.Len(t, hooks, 1)
		_, err = Before(t.Context(), hooks, &api.Command{}, false)
		require.ErrorContains(t, err, want)
	}
}

func TestHooksGetNoFreeTextOfANode(t *testing.T) {
	require.Equal(t, []string{"REDFLAG_KIND=reboot", "REDFLAG_NAME=", "REDFLAG_VERSION="},
		env(&api.Command{Kind: api.KindReboot, Artifact: "x & calc", Version: "../../etc"}))
}
