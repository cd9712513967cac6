package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// SnapshotInfo describes the content of a snapshot, for display.
type SnapshotInfo struct {
	Index     uint64      `json:"index"` // log index of the last entry in it
	ClusterID string      `json:"cluster_id"`
	TakenAt   time.Time   `json:"taken_at"` // time of the last Tick in it
	Rows      int         `json:"rows"`
	Bytes     int64       `json:"bytes"` // of all rows
	Kinds     []KindCount `json:"kinds"`
}

// KindCount is the part of a snapshot that belongs to one kind of row.
type KindCount struct {
	Kind  string `json:"kind"`
	Rows  int    `json:"rows"`
	Bytes int64  `json:"bytes"`
}

// kindNames names the kinds of rows that are listed separately, in display order.
var kindNames = []struct {
	name string
	key  byte
}{
	{"nodes", keyNode},
	{"registration tokens", keyToken},
	{"agents", keyAgent},
	{"inventories", keyInventory},
	{"parts of inventories", keyShared},
	{"artifacts", keyArtifact},
	{"trust metadata", keyTrustFile},
	{"rollouts", keyRollout},
	{"commands", keyExecution},
	{"execution logs", keyLog},
	{"settings layers", keySettingsLayer},
	{"settings changes", keySettingsHistory},
	{"revoked keys", keyRevoked},
	{"operators", keyOperator},
	{"audit records", keyAudit},
	{"events", keyEvent},
}

// InspectSnapshot reads a whole snapshot stream, verifies its hash and counts its
// content.
func InspectSnapshot(r io.Reader) (SnapshotInfo, error) {
	in := bufio.NewReaderSize(r, 256<<10)
	var info SnapshotInfo
	var err error
	if info.Index, err = SnapshotIndex(in); err != nil {
		return info, err
	}
	rows := &snapshotReader{in: in, sum: sha256.New()}
	var kinds [256]KindCount
	for {
		more, err := rows.next()
		if err == nil && more {
			err = info.count(&kinds[rows.key[0]], rows.key, rows.value)
		}
		if err != nil || !more {
			info.Kinds = namedKinds(&kinds)
			return info, err
		}
	}
}

func (s *SnapshotInfo) count(kind *KindCount, key, value []byte) error {
	size := int64(len(key) + len(value))
	s.Rows++
	s.Bytes += size
	kind.Rows++
	kind.Bytes += size
	switch {
	case bytes.Equal(key, keyCluster):
		var c Cluster
		err := unmarshal(value, &c)
		s.ClusterID = c.ID
		return err
	case bytes.Equal(key, keyTick):
		var t tickRow
		err := unmarshal(value, &t)
		s.TakenAt = t.At
		return err
	}
	return nil
}

// namedKinds returns the counts of the kinds of row in kindNames, each with its name. All other kinds, such as
// indexes and counters, are added up in one last element.
func namedKinds(kinds *[256]KindCount) []KindCount {
	var out []KindCount
	for _, k := range kindNames {
		sum := kinds[k.key]
		sum.Kind = k.name
		kinds[k.key] = KindCount{}
		out = append(out, sum)
	}
	rest := KindCount{Kind: "indexes and counters"}
	for _, k := range kinds {
		rest.Rows += k.Rows
		rest.Bytes += k.Bytes
	}
	return append(out, rest)
}

// EpochOf returns the epoch of a log index. A new cluster is in epoch 0, and each restore from a backup begins the
// next epoch.
func EpochOf(index uint64) uint64 { return index / epochSize }

// epochSize is the number of log indexes per epoch. No log gets that long.
const epochSize = 1 << 40

// BeginEpoch moves the applied index beyond all indexes that this cluster has ever used. After a restore, nodes and
// agents may remember indexes that the backup does not contain, and the jump shows them that the restored state is
// newer. Call BeginEpoch only on a state without a Raft log. The change is durable when BeginEpoch returns.
func (m *Machine) BeginEpoch() (index uint64, err error) {
	index = (m.Applied()/epochSize + 1) * epochSize
	m.lock()
	err = m.db.Set(keyApplied, binary.BigEndian.AppendUint64(nil, index), pebble.NoSync)
	if err == nil {
		m.applied.Store(index)
	}
	m.mu.Unlock()
	if err != nil {
		m.fail(err)
		return 0, fmt.Errorf("begin epoch: %w", err)
	}
	return index, m.Flush()
}
