package state

import (
	"errors"

	"redflag/internal/wire/protocol"
)

// Every node applies the same log, so all nodes must change the state in the same way, even while
// their versions differ. Levels ensure this: each version knows one level, each node
// announces its level, and the cluster uses a level once all of its nodes know it. The level is part
// of the replicated state, so it rises at the same entry on every node, and never falls.
//
// This version applies entries at two levels: Floor and Level. Anything that it applies, stores or
// refuses differently from the last release belongs to Level:
//
//   - An entry of a new type, or with a field that the last release would ignore, has a level method; see withLevel.
//   - If an entry gets a new effect, its apply method keeps the old effect while Machine.Level is Floor.
//
// A state below Floor can be read, but must be migrated before it is changed; see package migrate.

const (
	// Floor is the log level of the last release.
	Floor = protocol.Floor
	// Level is the log level of this version. At this level, no node sends another one entries from below Floor.
	Level = Floor + 1
)

// noLevel is the level of a state whose log has not named one yet. Until then, the log only founds the cluster, which
// has the same effect at all levels.
const noLevel = 1

// ErrBelowFloor means that the state or the log is at a level whose rules this version does not have. The node must
// stop, because its state would differ from that of the other nodes.
var ErrBelowFloor = errors.New("the entries are of a log level that this version no longer applies")

// IsBelowFloor reports whether a state at this level must be migrated before it is changed.
func IsBelowFloor(level int) bool { return level > noLevel && level < Floor }

// hasNewRules reports whether an entry has the effects of Level. An entry that the migration applies has not: it was
// written at a lower level, and so were the entries after it.
func (t *tx) hasNewRules() bool { return t.machine.Level() > Floor && t.storedLevel == 0 }

// withLevel is a body that may need a higher level than Floor.
type withLevel interface{ level() int }

// levelOf returns the level that the cluster must have before b is proposed.
func levelOf(b body) int {
	if b, ok := b.(withLevel); ok {
		return b.level()
	}
	return Floor
}

// IsTooNewChange reports whether some node of the cluster could not apply a change, which then must not be proposed.
// change is an entry struct of this package, or a pointer to one.
func (m *Machine) IsTooNewChange(change any) bool {
	b, ok := change.(body)
	return ok && m.Level() == Floor && levelOf(b) > Floor
}

// IsTooNew is IsTooNewChange for an encoded entry, which may be signed or a batch.
func (m *Machine) IsTooNew(entry []byte) bool {
	if m.Level() != Floor {
		return false
	}
	_, b, err := decodeEntry(entry)
	return err == nil && m.IsTooNewChange(b) // nodes only propose what they can decode
}
