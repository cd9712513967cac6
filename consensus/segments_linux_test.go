package consensus

import (
	"bytes"
	"os"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// A thousand publications fill more than 50 segments.
func TestFullSegmentsCostNoFileAndNoMemory(t *testing.T) {
	const (
		entryBytes = 100 << 10
		last       = 120 // two in each segment
	)
	dir := t.TempDir()
	log, err := openLog(dir, 2*entryBytes, hclog.NewNullLogger())
	require.NoError(t, err)
	data := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, entryBytes) }
	read := func(index uint64) {
		var entry raft.Log
		require.NoError(t, log.GetLog(index, &entry))
		require.True(t, bytes.Equal(data(index), entry.Data), index)
	}
	writeFrom := func(first uint64) {
		for index := first; index <= last; index++ {
			require.NoError(t, log.StoreLog(&raft.Log{Index: index, Data: data(index)}))
			read(index)
			read(first)
			require.ErrorIs(t, log.GetLog(index+1, &raft.Log{}), raft.ErrLogNotFound)
		}
	}
	filesBefore, heapBefore := filesAndHeap(t)
	checkFrom := func(first uint64) {
		for index := first; index <= last; index++ {
			read(index)
		}
		files, heap := filesAndHeap(t)
		require.Less(t, files, filesBefore+5)
		require.Less(t, heap, heapBefore+3<<20)
	}

	writeFrom(1)
	checkFrom(1)
	require.NoError(t, log.DeleteRange(1, 3))
	require.NoError(t, log.DeleteRange(last-4, last))
	writeFrom(last - 4)
	checkFrom(4)
	require.NoError(t, log.Close())
	log, err = openLog(dir, 2*entryBytes, hclog.NewNullLogger())
	require.NoError(t, err)
	checkFrom(4)
	require.NoError(t, log.Close())
}

func filesAndHeap(t *testing.T) (files int, heap uint64) {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return len(open), stats.HeapAlloc
}
