package patches

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInstallScriptCanBeRepeated(t *testing.T) {
	s, _ := testSetup(t, "")
	stageKey(t, s.stage)
	for name := range installedAt {
		require.NoError(t, s.stage.write(name, []byte(name)))
	}
	require.NoError(t, s.stage.write("timer/root.json", nil))
	require.NoError(t, s.stage.write("timer/targets.json", nil))
	root := t.TempDir()
	for _, program := range []string{"systemctl", "chown", "runuser", "redflag"} {
		require.NoError(t, os.WriteFile(filepath.Join(root, program), []byte("#!/bin/sh\necho \"$*\"\n"), 0o700))
	}
	install := func(arg string) (string, error) {
		script := exec.CommandContext(t.Context(), "sh", s.stage.path(stagedScript), arg)
		script.Env = []string{"DESTDIR=" + root, "PATH=" + root + ":" + os.Getenv("PATH")}
		out, err := script.CombinedOutput()
		return string(out), err
	}

	const changed = "wrote"
	out, err := install("--no-start")
	require.NoError(t, err, out)
	require.Contains(t, out, changed)
	require.NotContains(t, out, "--now")
	for name, path := range installedAt {
		info, err := os.Stat(root + path)
		require.NoError(t, err)
		require.Equal(t, name == stagedPolicy, info.Mode()&0o077 != 0, "others may read only the policy: %s", path)
	}

	out, err = install("")
	require.NoError(t, err, out)
	require.NotContains(t, out, changed)
	require.Contains(t, out, "--now redflag-patches.timer")

	stageKey(t, s.stage)
	out, err = install("")
	require.NoError(t, err, out)
	installed, err := filepath.Glob(root + timerDir + "/keys/*.pem")
	require.NoError(t, err)
	require.Len(t, installed, 2, "a successor is installed, and replaces no key")

	require.NoError(t, s.stage.write(stagedNotify, []byte("other")))
	require.NoError(t, os.WriteFile(filepath.Join(root, "runuser"), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	out, err = install("")
	require.Error(t, err)
	require.Contains(t, out, "cannot send mail from this computer")
	kept, err := os.ReadFile(root + installedAt[stagedNotify])
	require.NoError(t, err)
	require.Equal(t, stagedNotify, string(kept), "the notifier keeps the file that has worked")

	require.NoError(t, s.stage.write(stagedFirstRoot, []byte("other")))
	out, err = install("")
	require.Error(t, err)
	require.Contains(t, out, "another cluster")
}
