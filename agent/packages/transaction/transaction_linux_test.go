package transaction_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/agent/host/process"
	"redflag/agent/install/installtest" // makes this test the helper, too
	"redflag/agent/packages/transaction"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

func shell(script string) transaction.Command {
	return transaction.Command{Argv: []string{"/bin/sh", "-c", script}, Timeout: time.Minute}
}

func waitForFile(t *testing.T, path string) {
	t.Helper()
	require.Eventually(t, func() bool { _, err := os.Stat(path); return err == nil }, testwait.Patience, 10*time.Millisecond)
}

// TestGoesOnWithoutTheAgent stops waiting in the middle, and finds the result later.
func TestGoesOnWithoutTheAgent(t *testing.T) {
	dir, work := filepath.Join(t.TempDir(), "transaction"), t.TempDir()
	c := shell("cd " + work + "; echo run >> runs; while ! test -e go; do sleep 0.05; done; echo finished; exit 3")
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		defer stop()
		waitForFile(t, filepath.Join(work, "runs"))
	}()
	var out process.Tail
	require.ErrorIs(t, transaction.Run(ctx, dir, c, &out), transaction.ErrDetached)
	require.True(t, transaction.Pending(dir))

	require.NoError(t, os.WriteFile(filepath.Join(work, "go"), nil, 0o600))
	require.ErrorContains(t, transaction.Run(t.Context(), dir, c, &out), "exit status 3")
	require.Equal(t, "finished\n", out.String())
	runs, err := os.ReadFile(filepath.Join(work, "runs"))
	require.NoError(t, err)
	require.Equal(t, "run\n", string(runs), "it ran once")
	require.NoDirExists(t, dir)
}

// TestWaitsForTheLock does not start while another program holds the lock.
func TestWaitsForTheLock(t *testing.T) {
	dir := t.TempDir()
	c := shell("echo ran")
	c.HoldLock = filepath.Join(dir, "lock-frontend")
	f, err := os.Create(c.HoldLock)
	require.NoError(t, err)
	require.NoError(t, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	var out process.Tail
	done := make(chan error, 1)
	go func() { done <- transaction.Run(t.Context(), filepath.Join(dir, "transaction"), c, &out) }()
	select {
	case err := <-done:
		t.Fatal("it did not wait: ", err, out.String())
	case <-time.After(time.Second):
	}
	require.NoError(t, f.Close())
	require.NoError(t, <-done)
	require.Equal(t, "ran\n", out.String())
}

// TestEndsTheScriptAndNotThePackageManager has a program called dpkg run a script that
// hangs, and go on after it.
func TestEndsTheScriptAndNotThePackageManager(t *testing.T) {
	work := t.TempDir()
	manager := filepath.Join(work, "dpkg")
	require.NoError(t, os.WriteFile(manager, []byte("#!/bin/sh\ntrap '' TERM\n/bin/sh -c 'sleep 1000; sleep 1000' &\ntrap - TERM\nwait $!\necho undone after $?\n"), 0o755))
	var out process.Tail
	c := transaction.Command{Argv: []string{manager}, Timeout: 200 * time.Millisecond}
	require.NoError(t, transaction.Run(t.Context(), filepath.Join(work, "transaction"), c, &out))
	require.Contains(t, out.String(), "undone after 137\n", "a script that ignores the first signal is killed")
}

// TestWatchdogEndsOnlyWhatHangs runs the real dpkg with a status logger, as needrestart sets one.
func TestWatchdogEndsOnlyWhatHangs(t *testing.T) {
	tier.CI(t, "waits for scripts")
	const limit = 3 * time.Second
	for name, tc := range map[string]struct{ script, ended string }{
		"prints":   {script: "for i in 1 2 3 4; do echo compiling $i; sleep 1; done"},
		"computes": {script: "for i in 1 2 3 4; do timeout 0.3 sh -c 'while :; do :; done'; sleep 0.7; done"},
		"hangs":    {script: "sleep 1000", ended: "redflag-probe.postinst"},
		"endless":  {script: "while :; do echo waiting; sleep 0.5; done", ended: "redflag-probe.postinst"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := installtest.Box{Dir: t.TempDir()}
			b.NeedDpkg(t)
			deb := installtest.DebNamed(t, "redflag-probe", "1.0", map[string]string{"DEBIAN/postinst": "#!/bin/sh\n" + tc.script + "\n"})
			require.NoError(t, os.WriteFile(b.Path("probe.deb"), deb, 0o600))
			argv := slices.Concat([]string{"dpkg", "--status-logger=(cat >/dev/null)"}, b.DpkgArgs(), []string{"--install", b.Path("probe.deb")})
			err := transaction.Run(t.Context(), b.Path("transaction"), transaction.Command{Argv: argv, Timeout: limit}, io.Discard)
			if tc.ended == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tc.ended)
			require.ErrorContains(t, err, "exit status 1;", "dpkg has outlived its script")
			require.NotContains(t, err.Error(), "cat")
		})
	}
}

// dpkg hangs without a script: its input is a pipe that nobody writes to.
func TestWatchdogDoesNotTakeTheLoggerForAScript(t *testing.T) {
	b := installtest.Box{Dir: t.TempDir()}
	b.NeedDpkg(t)
	require.NoError(t, os.WriteFile(b.Path("probe.deb"), installtest.Deb(t, "1.0"), 0o600))
	b.Dpkg(t, "--install", b.Path("probe.deb"))
	require.NoError(t, unix.Mkfifo(b.Path("selections"), 0o600))
	script := `exec dpkg "$@" --set-selections <>` + b.Path("selections")
	argv := append([]string{"sh", "-c", script, "sh", "--status-logger=cat >/dev/null"}, b.DpkgArgs()...)
	err := transaction.Run(t.Context(), b.Path("transaction"), transaction.Command{Argv: argv, Timeout: time.Second}, io.Discard)
	require.ErrorContains(t, err, "took too long: dpkg --status-logger")
}
