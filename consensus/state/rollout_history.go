package state

import (
	"encoding/binary"
	"time"

	"redflag/api"
)

const (
	// trimPerTick limits the number of rows that one Tick expires or deletes.
	trimPerTick = 256
	// archiveGrace is the minimum time that a finished command stays, so that every
	// running node can copy it to its archive.
	archiveGrace = 10 * time.Minute
)

// addToHistory adds a finished command to the history. If the agent then has too many commands in the history, the
// details of its oldest commands are deleted.
func (t *tx) addToHistory(c *command, row *executionRow) {
	t.putInHistory(c, row)
	n := t.historyCount(c.ordinal) + 1
	perAgent := int(t.machine.index.clusterSettings().Int(api.SettingHistoryPerAgent))
	// Up to two old commands are trimmed for each new one, so that the history shrinks after its limit is lowered.
	for range 2 {
		if n <= perAgent || !t.trimOldest(c.ordinal) {
			break
		}
		n--
	}
	t.putHistoryCount(c.ordinal, n)
}

func (t *tx) putInHistory(c *command, row *executionRow) {
	t.putBytes(position{order: row.End, rollout: c.rollout.ID, ordinal: c.ordinal}.key(keyEnded), nil)
	t.putBytes(agentHistoryKey(c.ordinal, row.End, c.rollout.ID), nil)
}

func (t *tx) historyCount(ordinal uint32) int {
	n := 0
	if t.err == nil {
		t.fail(viewRow(t.batch, historyCountKey(ordinal), func(b []byte) error {
			n = int(binary.BigEndian.Uint32(b))
			return nil
		}))
	}
	return n
}

func (t *tx) putHistoryCount(ordinal uint32, n int) {
	t.putBytes(historyCountKey(ordinal), binary.BigEndian.AppendUint32(nil, uint32(n)))
}

// trimOldest deletes the details of an agent's oldest finished command, unless the command finished less than
// archiveGrace ago. It reports whether the details were deleted.
func (t *tx) trimOldest(ordinal uint32) bool {
	if t.err != nil {
		return false
	}
	prefix := historyCountKey(ordinal)
	var oldest position
	t.fail(scanRows(t.batch, append(prefix, 0), prefixEnd(prefix), func(key, _ []byte) (bool, error) {
		oldest = position{order: binary.BigEndian.Uint64(key[5:]), rollout: string(key[13:]), ordinal: ordinal}
		return false, nil
	}))
	if oldest.rollout == "" {
		return false
	}
	var row executionRow
	if t.get(executionKey(oldest.rollout, ordinal), &row) && t.now.Sub(row.EndedAt) < archiveGrace {
		return false
	}
	t.trimExecution(oldest, &row)
	return true
}

// trimExecution deletes the details of a finished command, such as its logs. It keeps the command's state, and the
// facts that the rollout needs to count the result.
func (t *tx) trimExecution(p position, row *executionRow) {
	t.delete(p.key(keyEnded))
	t.delete(agentHistoryKey(p.ordinal, p.order, p.rollout))
	if row.End != p.order || row.Trimmed {
		return
	}
	for try := 1; try <= row.try(); try++ {
		t.delete(logKey(p.rollout, p.ordinal, try))
	}
	t.put(executionKey(p.rollout, p.ordinal), executionRow{State: row.State, Try: row.Try, End: row.End, EndedAt: row.EndedAt, Trimmed: true, Evidence: row.Evidence, Groups: row.Groups, ReplacedBy: row.ReplacedBy})
}

// trimHistory deletes finished commands and rollouts that are older than the settings
// allow, oldest first.
func (t *tx) trimHistory(budget int) {
	if t.err != nil {
		return
	}
	var old []position
	from, to := kindSpan(keyEnded)
	t.fail(scanRows(t.batch, from, to, func(key, _ []byte) (bool, error) {
		p, ok := parsePosition(key)
		if ok {
			old = append(old, p)
		}
		return len(old) < budget, nil
	}))
	for _, p := range old {
		if !t.trimPosition(p) {
			return
		}
	}
}

// trimPosition deletes the finished rollout, or the details of the finished command, that p refers to. If that rollout
// or command is not old enough, trimPosition deletes nothing and returns false.
func (t *tx) trimPosition(p position) bool {
	expired := func(end time.Time) bool { return t.machine.index.isDueForDeletion(end, t.now) }
	if p.whole {
		var row endedRow
		t.get(p.key(keyEnded), &row)
		if !expired(row.At) {
			return false
		}
		t.deleteRollout(p)
		return t.err == nil
	}
	var row executionRow
	if t.get(executionKey(p.rollout, p.ordinal), &row) && !expired(row.EndedAt) {
		return false
	}
	t.trimExecution(p, &row)
	t.putHistoryCount(p.ordinal, max(0, t.historyCount(p.ordinal)-1))
	return t.err == nil
}

// isDueForDeletion reports whether a command or rollout that finished at the time end is too old to stay in the
// history.
func (x *index) isDueForDeletion(end, now time.Time) bool {
	return now.Sub(end) > max(x.clusterSettings().Duration(api.SettingHistoryAge), archiveGrace)
}

// endedRow is the value for a whole rollout in the index of ends.
type endedRow struct {
	At time.Time `cbor:"1,keyasint"`
}

// deleteRollout deletes a finished rollout and what is left of its commands.
func (t *tx) deleteRollout(p position) {
	var row rolloutRow
	t.delete(p.key(keyEnded))
	if !t.get(idKey(keyRollout, p.rollout), &row) {
		return
	}
	if row.FollowUpOf == "" && t.machine.index.installAssignmentOf(&row) != nil {
		// The rollout is kept while agents should still have its version, because operators need its ID to pause and
		// resume that version.
		t.put(position{order: t.index, rollout: p.rollout, whole: true}.key(keyEnded), endedRow{At: t.now})
		return
	}
	t.delete(idKey(keyRollout, p.rollout))
	t.delete(idKey(keyMembers, p.rollout))
	t.delete(idKey(keyProgress, p.rollout))
	t.delete(idKey(keyReleased, p.rollout))
	t.delete(orderKey(row.Index))
	for _, prefix := range [][]byte{executionPrefix(p.rollout), joinedPrefix(p.rollout), logPrefix(p.rollout), concernPrefix(p.rollout)} {
		if t.err == nil {
			t.fail(t.batch.DeleteRange(prefix, prefixEnd(prefix), nil))
		}
	}
}
