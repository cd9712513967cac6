package compliance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/node/observed"
	"redflag/node/replica/replicatest"
)

func TestCachedStandingsFollowTheStore(t *testing.T) {
	t.Parallel()
	store := replicatest.New(t).Observed()
	var cache standingsCache
	t.Cleanup(cache.forget)
	put := func(key string, value any) {
		require.NoError(t, store.Put(t.Context(), observed.Entry{Key: key, Value: value}))
	}
	read := func() standings {
		got, err := cache.read(t.Context(), store)
		require.NoError(t, err)
		return got
	}
	put(keyScanRecord+"till-1", scanRecord{Scan: 1})
	put(keyScanRecord+"till-2", scanRecord{Scan: 1})
	first := read()
	delete(first.scanRecords, "till-2")

	put(keyScanRecord+"till-1", scanRecord{Scan: 2, Open: []gap{{Set: "late", Since: 1}}})
	second := read()
	require.EqualValues(t, 2, second.scanRecords["till-1"].Scan)
	require.Contains(t, second.scanRecords, "till-2", "a reader changes only its own copy")
	require.EqualValues(t, 1, first.scanRecords["till-1"].Scan)

	fixes := []fix{{Name: "openssl"}}
	put(keySet+"late", fixes)
	require.Equal(t, fixes, read().scanRecords["till-1"].Open[0].fixes, "another node may send the set after the standing")

	put(keyScanRecord+"till-2", scanRecord{Scan: 2, Former: []scanRecord{{Open: []gap{{Set: "late", Since: 1}}}}})
	require.Equal(t, fixes, read().scanRecords["till-2"].Former[0].Open[0].fixes)
}
