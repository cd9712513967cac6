package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/api"
)

// An agent that was updated long ago starts as often as its machine does, also offline. One
// whose update has not succeeded yet gives way to the service's own binary.
func TestOnlyStartsOfAnUnprovenAgentCount(t *testing.T) {
	for unproven, want := range map[bool]int{false: 3 * maxStarts, true: maxStarts} {
		dir := t.TempDir()
		store, err := versions.Open(filepath.Join(dir, dirArtifacts))
		require.NoError(t, err)
		r := versions.Record{Name: "redflag", Version: "2.0", FileName: "redflag", Install: &api.Install{Type: api.InstallSelf}, Unproven: unproven}
		require.NoError(t, store.Put(&r, func(dir string) error { return os.WriteFile(filepath.Join(dir, "redflag"), nil, 0o755) }))
		require.NoError(t, store.SwitchTo(r.Name, r.FolderName()))
		started := 0
		for range 3 * maxStarts {
			may, err := countStart(dir)
			require.NoError(t, err)
			if may {
				started++
			}
		}
		require.Equal(t, want, started)
	}
}
