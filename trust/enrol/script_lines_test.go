package enrol

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// paste runs a line as a user other than root, as far as the line can tell. It returns what its script has
// received, and the arguments that ps would show.
func paste(t *testing.T, before string) (got, visible string) {
	t.Helper()
	const script = `echo "$REDFLAG_TOKEN $* ${SITE:-none} $(id -u)"; cat /proc/$$/cmdline /proc/$PPID/cmdline || true`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/id", []byte("#!/bin/sh\ntest -n \"$SUDO_USER\" && echo 0 || echo 1000\n"), 0o700))
	shell := exec.CommandContext(t.Context(), "sh")
	shell.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	shell.Stdin = strings.NewReader(before + fmt.Sprintf(withToken, "SECRET", script, "--id a") + " --system || echo failed\n")
	out, err := shell.Output()
	require.NoError(t, err)
	got, visible, _ = strings.Cut(string(out), "\n")
	return got, visible
}

func TestLineActsAsOneCommand(t *testing.T) {
	for before, want := range map[string]string{
		"":                   "SECRET --id a --system none 1000",
		`SITE="it's \$x" `:   "SECRET --id a --system it's $x 1000",
		"REDFLAG_TOKEN=old ": "SECRET --id a --system none 1000",
		"true || ":           "",
		"false ":             "failed", // as sudo after a wrong password
	} {
		got, _ := paste(t, before)
		require.Equal(t, want, got, before)
	}
}

func TestSudoDoesNotShowTheToken(t *testing.T) {
	tier.Root(t)
	tier.Programs(t, "sudo")
	got, visible := paste(t, "sudo SITE=berlin ")
	require.Equal(t, "SECRET --id a --system berlin 0", got)
	require.Contains(t, visible, "sudo\x00sh\x00-es")
	require.NotContains(t, visible, "SECRET")
}
