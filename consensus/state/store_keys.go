package state

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// The first byte of a key identifies the kind of row. Ids cannot contain a zero
// byte, so a zero separates the parts of a key.
const (
	keyMeta      = 0x01 // name
	keyNode      = 0x02 // node id
	keyToken     = 0x03 // token id
	keyAgent     = 0x04 // agent id
	keyArtifact  = 0x05 // name, version
	keyTrustFile = 0x06 // file name
	keyRollout   = 0x07 // rollout id
	keyMembers   = 0x08 // rollout id: bitmap of agent ordinals
	keyProgress  = 0x09 // rollout id: counts
	keyOrder     = 0x0A // log index of the creation: rollout id
	keyExecution = 0x0B // rollout id, agent ordinal
	keyReleased  = 0x0C // rollout id: bitmap of the ordinals in the waves so far
	keyJoined    = 0x0D // rollout id, agent ordinal: a member that joined later
	keyDeadline  = 0x0E // unix nanoseconds, rollout id, ordinal or nothing
	keyEnded     = 0x0F // log index of the end, rollout id, ordinal or nothing
	keyHistory   = 0x10 // agent ordinal: the length of its history; followed by a log index and a rollout id: one element
	keyLog       = 0x11 // rollout id, agent ordinal, try: an execution log

	keySettingsLayer   = 0x3C // layer: all but the cluster's
	keySettingsHistory = 0x3D // number of the change
	keyUpdates         = 0x64 // number of the step, Unix seconds: counts of finished commands
	keyAssignment      = 0x65 // artifact, log index of the rollout
	keyOffline         = 0x66 // rollout id: bitmap of the members that are offline
	keyWave            = 0x67 // rollout id: bitmap of the members of the open wave
	keyConcern         = 0x68 // rollout id, rank of the concern, agent ordinal
	keyDown            = 0x69 // artifact, agent ordinal: a machine that a change has broken
	keyPolicy          = 0x6B // name of a policy
	keySet             = 0x6C // name of a patch set
	keyBlock           = 0x6D // id of a block
	keyEvent           = 0x6E // position in the feed
	keyUnresolved      = 0x6F // event id: its position
	keyLastEvent       = 0x70 // kind, subject: the position of its newest event
	keyRevoked         = 0x40 // key id
	keyAudit           = 0x41 // sequence number
	keyOperator        = 0x42 // operator id
	keyProvider        = 0x43 // name
	keySession         = 0x44 // operator id
	keySessionOrder    = 0x45 // number of the session: its id
	keyPerson          = 0x46 // name
	keySubject         = 0x47 // hash of an issuer and a subject: the person's name
	keyCoordinator     = 0x50 // region: its coordinator
	keyTheft           = 0x5C // id of a stolen node
	keyShared          = 0x5E // number: a value that several inventories have
	keyInventory       = 0x5F // agent id
	keyRequest         = 0x5A // hash of an operator's request: the types of entry that it has caused
	keyRequestOrder    = 0x5B // number of the request: its hash
)

var (
	keyExceptions  = metaKey("acceptances")
	keyApplied     = metaKey("applied")
	keyRevocations = metaKey("revocations")
	keyAuditHead   = metaKey("audit_head")
	keyAuditSpan   = metaKey("audit_span")
	keyBackup      = metaKey("backup")
	keyExclusions  = metaKey("exclusions")
	keyCluster     = metaKey("cluster")
	keyEventHead   = metaKey("event_head")
	keyFirstLevel  = metaKey("first_level")
	keyLevels      = metaKey("levels")
	keyNotifiers   = metaKey("notifiers")
	keyOrdinal     = metaKey("next_ordinal")
	keyNextShared  = metaKey("next_shared")
	keyRequestHead = metaKey("request_head")
	keyRestore     = metaKey("restore")
	keySessionHead = metaKey("session_head")
	keySettings    = metaKey("settings")
	keySignedOnly  = metaKey("signed_only")
	keyTick        = metaKey("tick")
	keyTrust       = metaKey("trust_versions")

	// firstKey and lastKey enclose all rows.
	firstKey = []byte{0x01}
	lastKey  = []byte{0xFF}
)

func metaKey(name string) []byte { return idKey(keyMeta, name) }

func idKey(kind byte, id string) []byte {
	return append([]byte{kind}, id...)
}

func artifactKey(name, version string) []byte {
	return append(append(idKey(keyArtifact, name), 0), version...)
}

func orderKey(index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyOrder}, index)
}

func historyKey(change uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keySettingsHistory}, change)
}

func executionKey(rolloutID string, ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32(executionPrefix(rolloutID), ordinal)
}

func executionPrefix(rolloutID string) []byte {
	return append(idKey(keyExecution, rolloutID), 0)
}

func joinedPrefix(rolloutID string) []byte { return append(idKey(keyJoined, rolloutID), 0) }

func joinedKey(rolloutID string, ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32(joinedPrefix(rolloutID), ordinal)
}

func concernPrefix(rolloutID string) []byte { return append(idKey(keyConcern, rolloutID), 0) }

func logPrefix(rolloutID string) []byte { return append(idKey(keyLog, rolloutID), 0) }

func logKey(rolloutID string, ordinal uint32, try int) []byte {
	return append(binary.BigEndian.AppendUint32(logPrefix(rolloutID), ordinal), byte(try))
}

// position is an entry of an ordered index. It refers to one command or to a whole
// rollout.
type position struct {
	order   uint64 // the value by which the index is sorted
	rollout string
	ordinal uint32
	whole   bool // the whole rollout, not one command
}

// key returns the store key of this position in the sorted index of the given kind.
func (p position) key(kind byte) []byte {
	k := append(binary.BigEndian.AppendUint64([]byte{kind}, p.order), p.rollout...)
	if p.whole {
		return append(k, 0)
	}
	return binary.BigEndian.AppendUint32(append(k, 0, 1), p.ordinal)
}

// parsePosition decodes a key that position.key has built.
func parsePosition(key []byte) (position, bool) {
	if len(key) < 11 {
		return position{}, false
	}
	p := position{order: binary.BigEndian.Uint64(key[1:])}
	id, rest, ok := bytes.Cut(key[9:], []byte{0})
	p.rollout = string(id)
	switch {
	case !ok || len(id) == 0:
		return position{}, false
	case len(rest) == 0:
		p.whole = true
	case len(rest) == 5 && rest[0] == 1:
		p.ordinal = binary.BigEndian.Uint32(rest[1:])
	default:
		return position{}, false
	}
	return p, true
}

func historyCountKey(ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{keyHistory}, ordinal)
}

func agentHistoryKey(ordinal uint32, end uint64, rolloutID string) []byte {
	return append(binary.BigEndian.AppendUint64(historyCountKey(ordinal), end), rolloutID...)
}

// kindSpan returns the range of all rows of a kind.
func kindSpan(kind byte) (from, to []byte) { return []byte{kind}, []byte{kind + 1} }

// prefixEnd returns the first key after all keys with the prefix.
func prefixEnd(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := range slices.Backward(end) {
		end[i]++
		if end[i] != 0 {
			break
		}
	}
	return end
}

// ordinalOf returns the agent ordinal at the end of an execution key.
func ordinalOf(key []byte) uint32 { return binary.BigEndian.Uint32(key[len(key)-4:]) }
