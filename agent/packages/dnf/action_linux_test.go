package dnf

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
)

func managerWith(t *testing.T, files map[string]string) *Manager {
	t.Helper()
	m := New(&system.System{Root: t.TempDir()})
	for name, content := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(m.Path(name)), 0o755))
		require.NoError(t, os.WriteFile(m.Path(name), []byte(content), 0o755))
	}
	return m
}

func TestActionFetchesOnlyWhatDnfWouldDownload(t *testing.T) {
	const reports = "[commands]\ndownload_updates = no\n# apply_updates = yes\n"
	for _, tc := range []struct {
		command, config string
		fetches         bool
	}{
		{"dnf upgrade", reports, true},
		{"/usr/bin/dnf5 automatic --timer", "", true},
		{"/usr/bin/dnf5 automatic --timer", reports, false},
		{"dnf5 automatic", reports + "apply_updates=True\n", true},
		{"dnf5 automatic --installupdates", reports, true},
		{"dnf5 automatic --no-downloadupdates", "", false},
		{"/usr/sbin/dnf5daemon-server", "", false},
	} {
		cmdline := "proc/" + strconv.Itoa(os.Getppid()) + "/cmdline"
		m := managerWith(t, map[string]string{
			"usr/share/dnf5/dnf5-plugins/automatic.conf": "[commands]\ndownload_updates = yes\napply_updates = no\n",

			"etc/dnf/automatic.conf": tc.config, cmdline: strings.ReplaceAll(tc.command, " ", "\x00") + "\x00",
		})
		answers := strings.NewReader(`{"return": {"keys_val": [{"value": "0"}]}} {} {}`)
		var questions strings.Builder
		require.NoError(t, Action{m}.RunPlugin(t.Context(), m.Path("socket"), answers, &questions))
		require.Equal(t, tc.fetches, strings.Contains(questions.String(), "trans_packages"), "%+v", tc)
	}
}

func TestDnf5GetsOnlyWhatItsVersionKnows(t *testing.T) {
	for version, want := range map[string]struct{ action, skipsLock bool }{
		"5.2.6.2": {false, false}, "5.2.10.0": {true, false}, "5.4.0.0": {true, true},
	} {
		m := managerWith(t, map[string]string{
			"usr/bin/dnf": "#!/bin/sh\necho dnf5 version " + version, actionsConfig: "", actionFile: "of an earlier agent",
		})
		require.NoError(t, m.Enable("/usr/bin/redflag", "/run/socket"))
		require.Equal(t, want.action, m.Exists(actionFile), version)
		require.Equal(t, want.action, m.Bypass(t.Context()) == "", version)
		options, remove, err := m.scratch(t.Context())
		require.NoError(t, err)
		remove()
		require.Equal(t, want.skipsLock, slices.Contains(options, "--setopt=skip_system_repo_lock=1"), version)
	}
}
