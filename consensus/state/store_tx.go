package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"
)

// tx is the change that one entry makes. Reads include its own writes. After the
// first disk error all methods do nothing, and Apply returns that error.
type tx struct {
	machine  *Machine
	batch    *pebble.Batch
	index    uint64
	now      time.Time
	progress map[string]*progressRow // loaded once per entry, written by commit
	// offline has the rollouts whose offline agents have changed. commit writes them once, because a Batch changes
	// them often.
	offline  map[string]*activeRollout
	assigned map[*assignment]bool // the changed assignments, which commit writes
	looked   *activeRollout       // the rollout that has just been told which of its agents are offline
	parts    []int                // for a Batch: the number of results of each record
	level    int                  // the new entry level of the cluster, if it changes
	by       Operator             // who has signed the entry; zero if nobody has
	outcomes []Outcome
	// storedLevel is the level of an entry that the migration applies, and otherwise 0; see stored_tail.go.
	storedLevel int
	err         error
}

// fail records the first disk error.
func (t *tx) fail(err error) {
	if t.err == nil {
		t.err = err
	}
}

func (t *tx) get(key []byte, v any) bool {
	if t.err != nil {
		return false
	}
	found, err := getRow(t.batch, key, v)
	t.err = err
	return found
}

func (t *tx) put(key []byte, v any) {
	if t.err != nil {
		return
	}
	b, err := marshal(v)
	if err != nil {
		t.err = err
		return
	}
	t.putBytes(key, b)
}

// putAgent writes an agent's row and updates the index.
func (t *tx) putAgent(row agentRow) {
	t.put(idKey(keyAgent, row.Agent.ID), row)
	t.machine.index.cacheRow(row)
}

func (t *tx) putBytes(key, value []byte) {
	t.noteWrite(key)
	if t.err == nil {
		t.err = t.batch.Set(key, value, nil)
	}
}

// noteWrite clears the cached list of nodes if key is that of a node.
func (t *tx) noteWrite(key []byte) {
	if key[0] == keyNode {
		t.machine.nodes.Store(nil)
	}
}

// putBitmap writes a set, or deletes its row if the set is nil.
func (t *tx) putBitmap(key []byte, set *roaring.Bitmap) {
	if set == nil {
		t.delete(key)
		return
	}
	encoded, err := encodeBitmap(set)
	t.fail(err)
	t.putBytes(key, encoded)
}

func (t *tx) delete(key []byte) {
	t.noteWrite(key)
	if t.err == nil {
		t.err = t.batch.Delete(key, nil)
	}
}

// progressOf returns the progress row of a rollout, which the caller may change. commit later evaluates the rollout's
// waves and writes the row.
func (t *tx) progressOf(rolloutID string) *progressRow {
	if p, ok := t.progress[rolloutID]; ok {
		return p
	}
	p := &progressRow{}
	if !t.get(idKey(keyProgress, rolloutID), p) && t.err == nil {
		t.err = fmt.Errorf("rollout %s has no progress row", rolloutID)
	}
	t.progress[rolloutID] = p
	return p
}

// commit updates the rollouts that the entry changed, writes their progress and the
// applied index, and commits everything at once.
func (t *tx) commit() error {
	for _, a := range t.machine.index.active {
		t.removeRepairedFromWave(a)
	}
	for _, a := range t.offline {
		t.putOffline(a)
	}
	// Sort the IDs so that all nodes use the same order. The order matters because updating one rollout can delete
	// another rollout's assignment (the record of its version).
	for _, id := range slices.Sorted(maps.Keys(t.progress)) {
		t.updateRollout(id, t.progress[id])
	}
	// Write in a second loop, because a halt in the first loop may have changed further rollouts.
	for id, p := range t.progress {
		t.put(idKey(keyProgress, id), p)
	}
	t.putAssignments()
	t.countOutcomes()
	t.putBytes(keyApplied, binary.BigEndian.AppendUint64(nil, t.index))
	if t.err != nil {
		return errors.Join(t.err, t.batch.Close())
	}
	return t.batch.Commit(pebble.NoSync)
}

// getRow decodes the row of key into v and reports whether it exists.
func getRow(r pebble.Reader, key []byte, v any) (bool, error) {
	found := false
	err := viewRow(r, key, func(b []byte) error {
		found = true
		return unmarshal(b, v)
	})
	return found, err
}

// viewRow calls fn with the row of key if it exists. The bytes are only valid until
// fn returns.
func viewRow(r pebble.Reader, key []byte, fn func([]byte) error) error {
	b, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read row: %w", err)
	}
	return errors.Join(fn(b), closer.Close())
}

// scanRows calls fn for the rows of [from, to), sorted by key, until fn returns
// false.
func scanRows(r pebble.Reader, from, to []byte, fn func(key, value []byte) (bool, error)) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return fmt.Errorf("scan rows: %w", err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		more, err := fn(it.Key(), it.Value())
		if err != nil || !more {
			return errors.Join(err, it.Close())
		}
	}
	return it.Close()
}

// hasRowOfKind reports whether there is a row of a kind.
func (t *tx) hasRowOfKind(kind byte) bool {
	from, to := kindSpan(kind)
	return t.hasRowInRange(from, to)
}

// hasRowInRange reports whether there is a row in [from, to).
func (t *tx) hasRowInRange(from, to []byte) bool {
	found := false
	if t.err == nil {
		t.err = scanRows(t.batch, from, to, func(_, _ []byte) (bool, error) {
			found = true
			return false, nil
		})
	}
	return found
}

// allRows returns all rows of a kind.
func allRows[T any](t *tx, kind byte) (all []T) {
	from, to := kindSpan(kind)
	if t.err == nil {
		t.err = scanRows(t.batch, from, to, func(_, v []byte) (bool, error) {
			var row T
			err := unmarshal(v, &row)
			all = append(all, row)
			return true, err
		})
	}
	return all
}
