package compat_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/e2e/compat"
	"redflag/node/snapshots"
)

// openState returns the state that today's version makes of the Raft directory of a stopped node.
func (r recording) openState(cfg consensus.Config) *state.Machine {
	report, err := consensus.Recover(cfg)
	require.NoError(r.t, err)
	if report != nil {
		for _, refused := range report.Refused {
			require.Contains(r.t, refused, "no agent matches", "the releases have refused only such requests")
		}
	}
	m, err := state.Open(filepath.Join(cfg.Dir, "state"))
	require.NoError(r.t, err)
	require.GreaterOrEqual(r.t, m.Level(), state.Floor)
	return m
}

// What each release has stored opens with the rows that are frozen in its rows.txt.
func TestReleasedRows(t *testing.T) {
	t.Parallel()
	for _, version := range compat.Versions() {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			r := recording{t, version, t.TempDir()}
			got := map[form][]string{}
			r.unpack(compat.Stopped)
			got[stopped] = r.lines(r.copyOfNode())
			got[snapshot] = r.lines(r.restoreSnapshot())
			if _, err := os.Stat(filepath.Join(r.dir, "old.backup")); err == nil { // the first releases made only snapshots
				got[backup] = r.lines(r.restoreBackup())
			}
			r.unpack(compat.Killed)
			got[killed] = r.lines(r.copyOfNode())
			unflushed := r.copyOfNode()
			require.NoError(t, os.RemoveAll(filepath.Join(unflushed.Dir, "state")))
			got[young] = r.lines(unflushed)
			checkFrozen(t, compat.File(version, "rows.txt"), got)
		})
	}
}

// Nodes that run beside those of the newest release apply its log with the same result: each row is the one that the
// release had in its snapshot.
func TestNewestReleasesLog(t *testing.T) {
	t.Parallel()
	r := recording{t, compat.Newest, t.TempDir()}
	r.unpack(compat.Stopped)
	recorded, err := os.ReadFile(filepath.Join(r.dir, "old.snapshot"))
	require.NoError(t, err)
	last, old, err := compat.Rows(recorded)
	require.NoError(t, err)
	require.Greater(t, len(old), 100)

	log, err := raftwal.Open(filepath.Join(r.dir, "eu1", "cluster", "log"), raftwal.WithSegmentSize(16<<20))
	require.NoError(t, err)
	defer log.Close()
	m, err := state.Open(t.TempDir())
	require.NoError(t, err)
	defer m.Close()
	for index := uint64(1); index <= last; index++ {
		var entry raft.Log
		require.NoError(t, log.GetLog(index, &entry))
		if entry.Type == raft.LogCommand {
			_, err := m.Apply(state.Entry{Index: index, Data: entry.Data})
			require.NoError(t, err)
		}
	}
	now := rowsOf(t, m)
	for _, key := range compat.Differences(old, now) {
		t.Errorf("row %q was\n\t%q, and is\n\t%q", key, old[key], now[key])
	}
}

// recording is the unpacked data of a release.
type recording struct {
	t            *testing.T
	version, dir string
}

func (r recording) unpack(archive string) {
	require.NoError(r.t, compat.Unpack(compat.File(r.version, archive), r.dir))
}

// newNode returns the configuration of the node eu1 with an empty directory. Its clock stands still, so that the rows
// do not depend on the day of the test.
func (r recording) newNode() consensus.Config {
	now, err := compat.OpenedAt(r.dir)
	require.NoError(r.t, err)
	return consensus.Config{NodeID: "eu1", Addr: "127.0.0.1:28010", Dir: r.t.TempDir(), Now: func() time.Time { return now }}
}

// copyOfNode copies the Raft directory of eu1, which was the last node to stop.
func (r recording) copyOfNode() consensus.Config {
	cfg := r.newNode()
	require.NoError(r.t, os.CopyFS(cfg.Dir, os.DirFS(filepath.Join(r.dir, "eu1", "cluster"))))
	return cfg
}

func (r recording) restoreSnapshot() consensus.Config {
	file, saved, err := snapshots.OpenSnapshot(filepath.Join(r.dir, "old.snapshot"), nil)
	require.NoError(r.t, err)
	defer file.Close()
	return r.restore(saved.State())
}

func (r recording) restoreBackup() consensus.Config {
	b := snapshots.Backup{File: filepath.Join(r.dir, "old.backup"), Passphrase: compat.Passphrase, Progress: func(string, int64, int64) {}}
	prepared, err := b.PrepareRestore(r.t.Context(), r.t.TempDir(), "")
	require.NoError(r.t, err)
	defer prepared.Close()
	return r.restore(prepared.Snapshot.State())
}

// restore makes none of the changes of the command, which removes the other nodes and pauses rollouts. e2e/upgrade runs that.
func (r recording) restore(stream io.Reader) consensus.Config {
	cfg := r.newNode()
	require.NoError(r.t, consensus.Restore(cfg, stream))
	return cfg
}

// lines opens the state of a node, and returns its rows as text.
func (r recording) lines(cfg consensus.Config) []string {
	m := r.openState(cfg)
	defer m.Close()
	return describeRows(rowsOf(r.t, m))
}

func rowsOf(t *testing.T, m *state.Machine) map[string]string {
	t.Helper()
	taken, err := m.Snapshot()
	require.NoError(t, err)
	defer taken.Close()
	var stream bytes.Buffer
	require.NoError(t, taken.Write(&stream))
	_, rows, err := compat.Rows(stream.Bytes())
	require.NoError(t, err)
	return rows
}
