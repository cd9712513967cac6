package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func batchOf(bodies ...body) Batch {
	var b Batch
	for _, value := range bodies {
		r, err := EncodeRecord(value.entryType(), value)
		if err != nil {
			panic(err)
		}
		b.Records = append(b.Records, r)
	}
	return b
}

// A batch gives every record the same result, and leaves the same state, as if its
// records were applied one by one.
func TestBatchIsItsRecordsInOrder(t *testing.T) {
	records := []body{
		lease("a1", "r1:a1", "r9:a1"),
		report("a1", says("p1", "r1:a1", api.StateRunning)),
		report("a2", says("p2", "r1:a1", api.StateFailed)), // belongs to another agent
		report("a1", says("p3", "r1:a1", api.StateSucceeded), says("p4", "r1:a1", api.StateFailed)),
		lease("a1", "r1:a1"),
	}
	together, alone := fleet(t), fleet(t)
	result := together.apply(batchOf(records...))
	parts := result.Split()
	require.Len(t, parts, len(records))
	for i, b := range records {
		alone.now = epoch // all entries of a batch have the same time
		alone.now = together.now.Add(-1e9)
		one := alone.apply(b)
		require.Equal(t, one.Errors, parts[i].Errors, "record %d", i)
		require.Equal(t, result.Index, parts[i].Index)
	}
	// The rows only differ in the log index at which commands finished.
	require.Equal(t, alone.Commands(CommandFilter{}, "", 0), together.Commands(CommandFilter{}, "", 0))
	require.Equal(t, alone.Rollouts(), together.Rollouts())
	require.Equal(t, len(alone.rows()), len(together.rows()))
	require.Equal(t, api.CodeDenied, api.CodeOf(parts[2].Err()))
	require.Nil(t, parts[3].Errors[0])
	require.Equal(t, api.CodeConflict, api.CodeOf(parts[3].Errors[1]))
}

func TestBatchRefusesWhatDoesNotBelong(t *testing.T) {
	_, err := EncodeRecord(TypeTick, Tick{})
	require.Error(t, err)
	_, err = EncodeRecord(TypeLease, Tick{})
	require.Error(t, err)
	_, err = EncodeRecord(TypeLease, lease("a1", string(make([]byte, MaxBatchBytes))))
	require.Equal(t, api.CodeTooLarge, api.CodeOf(err))

	good := batchOf(lease("a1", "r1:a1")).Records[0]
	for name, b := range map[string]Batch{
		"nothing":       {},
		"a batch":       {Records: []Record{{Type: TypeBatch, Body: good.Body}}},
		"no such type":  {Records: []Record{{Type: 99, Body: good.Body}}},
		"not batchable": {Records: []Record{good, {Type: TypeTick, Body: []byte{0xA0}}}},
		"no body":       {Records: []Record{{Type: TypeLease, Body: []byte{0x01}}}},
		"too many":      {Records: make([]Record, MaxBatchRecords+1)},
	} {
		for i := range b.Records {
			if b.Records[i].Body == nil {
				b.Records[i] = good
			}
		}
		entry, err := EncodeEntry(TypeBatch, epoch, b)
		require.NoError(t, err, name)
		_, err = DecodeBatch(entry)
		require.ErrorIs(t, err, ErrCorrupt, name)
		require.ErrorIs(t, CheckEntry(entry), ErrCorrupt, name)
	}
}
