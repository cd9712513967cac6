package compat_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"redflag/consensus/state"
	"redflag/e2e/compat"
)

// Today's version applies the logs of released versions with the same result: each row is the one
// that the released version had in its snapshot.
func TestReleasedLogs(t *testing.T) {
	t.Parallel()
	for _, version := range compat.Versions() {
		dir := t.TempDir()
		require.NoError(t, compat.Unpack(filepath.Join("versions", version, "data.tar.xz"), dir))
		recorded, err := os.ReadFile(filepath.Join(dir, "old.snapshot"))
		require.NoError(t, err)
		last, old, err := compat.Rows(recorded)
		require.NoError(t, err)
		require.Greater(t, len(old), 100)

		log, err := raftwal.Open(filepath.Join(dir, "eu1", "cluster", "log"), raftwal.WithSegmentSize(16<<20))
		require.NoError(t, err)
		m, err := state.Open(filepath.Join(dir, "replayed"))
		require.NoError(t, err)
		for index := uint64(1); index <= last; index++ {
			var entry raft.Log
			require.NoError(t, log.GetLog(index, &entry))
			if entry.Type == raft.LogCommand {
				_, err := m.Apply(state.Entry{Index: index, Data: entry.Data})
				require.NoError(t, err, "version %s", version)
			}
		}
		taken, err := m.Snapshot()
		require.NoError(t, err)
		var replayed bytes.Buffer
		require.NoError(t, taken.Write(&replayed))
		_, now, err := compat.Rows(replayed.Bytes())
		require.NoError(t, err)
		for _, key := range compat.Differences(old, now) {
			t.Errorf("version %s: row %q was\n\t%q, and is\n\t%q", version, key, old[key], now[key])
		}
		require.NoError(t, taken.Close())
		require.NoError(t, m.Close())
		require.NoError(t, log.Close())
	}
}
