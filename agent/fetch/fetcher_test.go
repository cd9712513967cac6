package fetch

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/fetchtest"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/net/meter"
)

func TestIdleMirrorRepeatsNoReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		us, sent := &usage{jobs: &jobs{}, log: hclog.NewNullLogger()}, make(chan int64, 10)
		go us.report(t.Context(), func(_ context.Context, u api.MirrorUsage) error {
			sent <- u.Contents
			return api.Errorf(api.CodeUnavailable, "the node is away")
		})
		for want := range int64(2) {
			us.record(meter.Packages, api.MirrorUsage{Contents: 1})
			time.Sleep(time.Minute)
			require.Len(t, sent, 1)
			require.Equal(t, want+1, <-sent, "no count is lost")
		}
	})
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
