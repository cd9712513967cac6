package journal

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

func TestAgentWithoutTermsWouldNotBeginAWaitingCommand(t *testing.T) {
	j, err := Open(filepath.Join(t.TempDir(), "journal.db"))
	require.NoError(t, err)
	defer j.Close()
	tomorrow := time.Now().Add(24 * time.Hour)
	_, err = j.Accept([]api.Command{{ID: "r1:a1", Deadline: tomorrow, Terms: &api.Terms{}}})
	require.NoError(t, err)
	e, err := j.Get("r1:a1")
	require.NoError(t, err)
	require.NotZero(t, e.Deadline)
	require.True(t, e.Deadline.Before(time.Now()))

	e.Ran = true
	require.NoError(t, j.Save(e))
	e, err = j.Get("r1:a1")
	require.NoError(t, err)
	require.True(t, e.Deadline.Equal(tomorrow), "a change that has begun must be finished")
}

func TestScanOfAnOlderAgentDoesNotDelayTheNext(t *testing.T) {
	j, err := Open(filepath.Join(t.TempDir(), "journal.db"))
	require.NoError(t, err)
	defer j.Close()
	require.NoError(t, j.db.Update(func(tx *bolt.Tx) error {
		b, err := tx.CreateBucket(bucketScans)
		require.NoError(t, err)
		summary, err := tx.CreateBucket(bucketSummary)
		require.NoError(t, err)
		require.NoError(t, summary.Put([]byte("last"), []byte("{}")))
		return b.Put([]byte("last"), []byte(time.Now().Format(time.RFC3339Nano)))
	}))
	at, err := j.LastScan()
	require.NoError(t, err)
	require.Zero(t, at)
	inv, err := j.ScanSummary()
	require.NoError(t, err)
	require.NotNil(t, inv, "the status still shows that scan")
}
