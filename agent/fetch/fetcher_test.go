package fetch

import (
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/fetchtest"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
)

func TestFetcherLeavesItsStateToItsParts(t *testing.T) {
	require.LessOrEqual(t, reflect.TypeFor[Fetcher]().NumField(), 20, "put new state into the part that uses it, or into a new part")
}

// offlineFetcher returns a fetcher with an empty data directory, on a machine without a network or spare memory.
func offlineFetcher(t *testing.T) *Fetcher {
	t.Helper()
	dir := t.TempDir()
	commands, err := journal.Open(filepath.Join(dir, "journal.db"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = commands.Close() })
	store, err := versions.Open(filepath.Join(dir, "artifacts"))
	require.NoError(t, err)
	n := fetchtest.Offline(dir)
	f, err := Open(t.Context(), Config{
		DataDir: dir, Swarm: n.Swarm, Limits: n.Limits, Nodes: n.Nodes, Sockets: n, Journal: commands, Versions: store, Logger: hclog.NewNullLogger(),
		Free: func() int64 { return 1 << 30 }, Memory: func() (int64, bool) { return 0, true }, Metered: func() bool { return false },
	})
	require.NoError(t, err)
	t.Cleanup(f.Close)
	return f
}
