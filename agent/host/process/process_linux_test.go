package process

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// TestBackgroundProcessKeepsItsOutput leaves a process behind that writes more than a
// pipe holds. It must neither hold Run up, nor be held up or ended.
func TestBackgroundProcessKeepsItsOutput(t *testing.T) {
	dir := t.TempDir()
	var out Tail
	start := time.Now()
	err := Run(t.Context(), Command{
		Argv: []string{"/bin/sh", "-c", "echo started; (head -c 1000000 /dev/zero && : > wrote; exec sleep 600) & echo $! > pid"},
		Dir:  dir, Timeout: time.Minute, Out: &out,
	})
	require.NoError(t, err)
	require.Less(t, time.Since(start), 30*time.Second)
	pid, err := os.ReadFile(filepath.Join(dir, "pid"))
	require.NoError(t, err)
	id, err := strconv.Atoi(strings.TrimSpace(string(pid)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = syscall.Kill(id, syscall.SIGKILL) })
	require.Eventually(t, func() bool {
		_, err := os.Stat(filepath.Join(dir, "wrote"))
		return err == nil
	}, testwait.Patience, 10*time.Millisecond, "it can write after the program has ended")
	require.NoError(t, syscall.Kill(id, 0), "it lives")
}

func TestEnvironment(t *testing.T) {
	t.Setenv("https_proxy", "http://proxy.example:3128")
	t.Setenv("HOME", "")
	t.Setenv("REDFLAG_TOKEN", "secret")
	var out Tail
	require.NoError(t, Run(t.Context(), Command{Argv: []string{"/usr/bin/env"}, Timeout: time.Minute, Out: &out}))
	require.Contains(t, out.String(), "https_proxy=http://proxy.example:3128\n")
	require.Regexp(t, `(?m)^HOME=/`, out.String())
	require.Regexp(t, `(?m)^PATH=/`, out.String())
	require.NotContains(t, out.String(), "secret")
}

func TestScriptThatIsStillOpen(t *testing.T) {
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "script"), os.O_CREATE|os.O_WRONLY, 0o700)
	require.NoError(t, err)
	_, err = f.WriteString("#!/bin/sh\necho ran\n")
	require.NoError(t, err)
	closed := make(chan error, 1)
	time.AfterFunc(5*busyPause, func() { closed <- f.Close() })
	var out Tail
	require.NoError(t, Run(t.Context(), Command{Argv: []string{f.Name()}, Timeout: time.Minute, Out: &out}))
	require.Equal(t, "ran\n", out.String())
	require.NoError(t, <-closed)
}
