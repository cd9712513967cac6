package state

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// FuzzApply applies the same bytes to two machines. They must have the same results
// and states, and a refused entry must change nothing.
func FuzzApply(f *testing.F) {
	for _, b := range samples() {
		f.Add(mustEncode(f, b))
	}
	a, b := prepared(f), prepared(f)
	f.Fuzz(func(t *testing.T, entry []byte) {
		_, decoded, _ := decodeEntry(entry)
		if founding, ok := decoded.(InitCluster); ok && founding.Level > Level {
			t.Skip("a cluster of a later version stops the machine for good")
		}
		a.TB, b.TB = t, t
		before := a.rows()
		index := a.Applied() + 1
		resultA, errA := a.Apply(Entry{index, entry})
		resultB, errB := b.Apply(Entry{index, entry})
		require.Equal(t, errA == nil, errB == nil)
		require.Equal(t, resultA, resultB)
		require.Equal(t, a.hash(), b.hash())
		if errA != nil {
			require.ErrorIs(t, errA, ErrCorrupt)
			require.ErrorIs(t, CheckEntry(entry), ErrCorrupt)
			require.Equal(t, before, a.rows())
		}
	})
}

// prepared returns a machine in which every sample has an effect.
func prepared(tb testing.TB) *rig {
	tb.Helper()
	r := newRig(tb)
	r.amend(samples()[1:8]) // without InitCluster
	require.NoError(tb, r.MigrateRows(r.now))
	return r
}

// FuzzRestore restores arbitrary streams. A refused stream must change nothing.
func FuzzRestore(f *testing.F) {
	f.Add([]byte(snapshotMagic))
	r := newRig(f)
	r.must(token("t1", api.TokenAgent, 1, nil))
	f.Add(r.snapshot())
	f.Fuzz(func(t *testing.T, stream []byte) {
		r.TB = t
		before := r.hash()
		if r.Restore(bytes.NewReader(stream)) != nil {
			require.Equal(t, before, r.hash())
		}
	})
}
