//go:build unix

package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
)

func TestTheLastProvenAgentReplacesOneThatDoesNotStart(t *testing.T) {
	dir := t.TempDir()
	store, err := versions.Open(filepath.Join(dir, dirArtifacts))
	require.NoError(t, err)
	exe, err := os.Executable()
	require.NoError(t, err)
	own, err := versions.HashFile(exe)
	require.NoError(t, err)
	update := func(r versions.Record) string {
		r.Name, r.FileName, r.Replaces, r.Install = "redflag", "redflag", own, &api.Install{Type: api.InstallSelf}
		require.NoError(t, store.Put(&r, func(dir string) error { return os.WriteFile(filepath.Join(dir, r.FileName), nil, 0o600) }))
		require.NoError(t, os.Chmod(store.Files(&r, r.FileName), r.Mode()))
		require.NoError(t, store.SwitchTo(r.Name, r.FolderName()))
		return store.Files(&r, r.FileName)
	}
	proven := update(versions.Record{Version: "2.0", Order: 1})
	update(versions.Record{Version: "3.0", Order: 2, Unproven: true})
	require.Equal(t, proven, install.LastWorkingUpdate(store.Dir), "it rolls back an update that does not start")
}
