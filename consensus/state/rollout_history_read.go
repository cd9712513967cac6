package state

import (
	"encoding/hex"
	"errors"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// Ended is a finished command with its position in the history.
type Ended struct {
	Cursor  string
	Index   uint64 // log index of the end
	Command api.Command
}

// EndedAfter returns finished commands in the order in which they finished, each
// preceded by its earlier tries. It starts after cursor, or at the oldest if cursor
// is "", and reads up to limit commands. next is the cursor for the following call.
func (m *Machine) EndedAfter(cursor string, limit int) (ended []Ended, next string) {
	from, to := kindSpan(keyEnded)
	if b, err := hex.DecodeString(cursor); err == nil && cursor != "" {
		from = append(append([]byte{keyEnded}, b...), 0)
	}
	it, err := m.rows(from, to)
	if err != nil {
		return nil, cursor
	}
	defer func() { m.fail(it.Close()) }()
	next = cursor
	for ok := it.First(); ok && limit > 0; ok = it.Next() {
		limit--
		next = hex.EncodeToString(it.Key()[1:])
		p, ok := parsePosition(it.Key())
		if !ok || p.whole {
			continue
		}
		for _, c := range m.triesOf(p) {
			ended = append(ended, Ended{Cursor: next, Index: p.order, Command: c})
		}
	}
	return ended, next
}

// triesOf returns all tries of the command at p, with their execution logs.
func (m *Machine) triesOf(p position) []api.Command {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var x executionRow
	if !m.readLocked(executionKey(p.rollout, p.ordinal), &x) || x.Trimmed || x.End != p.order || int(p.ordinal) >= len(m.index.agents) {
		return nil
	}
	v := rolloutView{agents: m.index.agents}
	if active := m.index.byID[p.rollout]; active != nil {
		v.rollout = active.row
	} else if !m.readLocked(idKey(keyRollout, p.rollout), &v.rollout) {
		return nil
	}
	all := v.allTries(p.ordinal, &x)
	for i := range all {
		var log api.ExecutionLog
		if m.readLocked(logKey(p.rollout, p.ordinal, i+1), &log) {
			all[i].Log = &log
		}
	}
	return all
}

// SucceededOf returns the agents on which a rollout succeeded, leaving out revoked agents. members is an encoded bitmap
// for CreateRollout.Members, and agents is the number of agents in that bitmap.
func (m *Machine) SucceededOf(rolloutID string) (members []byte, agents int, err error) {
	return m.membersIn(rolloutID, isSuccess)
}

// FailedOf returns the agents on which a rollout failed, leaving out revoked agents. members is an encoded bitmap, and
// agents is the number of agents in that bitmap.
func (m *Machine) FailedOf(rolloutID string) (members []byte, agents int, err error) {
	return m.membersIn(rolloutID, api.State.Failed)
}

func (m *Machine) membersIn(rolloutID string, want func(api.State) bool) (members []byte, agents int, err error) {
	it, row, rest, err := m.executions(rolloutID)
	if err != nil {
		return nil, 0, err
	}
	defer func() { m.fail(it.Close()) }()
	set, err := row.membersIn(it.Iterator, rest, want)
	if err != nil {
		return nil, 0, err
	}
	m.mu.RLock()
	set.And(m.index.all)
	m.mu.RUnlock()
	members, err = encodeBitmap(set)
	return members, int(set.GetCardinality()), err
}

// executions returns an iterator over the rows of a rollout's commands, the rollout's own row, and the rollout's
// agents. All three show the state at the same moment. The caller must close the iterator.
func (m *Machine) executions(rolloutID string) (*rows, *rolloutRow, *roaring.Bitmap, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	prefix := executionPrefix(rolloutID)
	it, err := m.rowsLocked(prefix, prefixEnd(prefix))
	if err != nil {
		return nil, nil, nil, err
	}
	var row rolloutRow
	m.readLocked(idKey(keyRollout, rolloutID), &row)
	members, err := getMembers(m.db, rolloutID)
	if err != nil {
		return nil, nil, nil, errors.Join(err, it.Close())
	}
	return it, &row, members, nil
}

// membersIn returns the agents in members whose command is in a state for which want returns true. The parameter it
// must be an iterator over the rows of the rollout's commands.
func (r *rolloutRow) membersIn(it *pebble.Iterator, members *roaring.Bitmap, want func(api.State) bool) (*roaring.Bitmap, error) {
	set := roaring.New()
	if want(r.stateOf(nil)) {
		// Agents whose command has no row match too. The loop below corrects the set for the agents that have a row.
		set.Or(members)
	}
	for ok := it.First(); ok; ok = it.Next() {
		var x executionRow
		if err := unmarshal(it.Value(), &x); err != nil {
			return nil, err
		}
		if want(r.effectiveState(&x)) {
			set.Add(ordinalOf(it.Key()))
		} else {
			set.Remove(ordinalOf(it.Key()))
		}
	}
	return set, nil
}
