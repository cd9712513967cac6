package state

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"time"

	"redflag/api"
)

// RecordBackup records that a backup was written on the host of a node.
type RecordBackup struct {
	NodeID string `cbor:"1,keyasint"`
}

type backupRow struct {
	At   time.Time `cbor:"1,keyasint"`
	Node string    `cbor:"2,keyasint"`
	Keys []byte    `cbor:"3,keyasint"` // see Cluster.keysDigest
}

func (RecordBackup) entryType() EntryType { return TypeRecordBackup }

func (e RecordBackup) apply(t *tx) []*api.Error {
	if err := checkID("node", e.NodeID); err != nil {
		return singleResult(toAPIError(err))
	}
	var c Cluster
	t.get(keyCluster, &c)
	t.put(keyBackup, backupRow{At: t.now, Node: e.NodeID, Keys: c.keysDigest()})
	return singleResult(nil)
}

// keysDigest returns a hash that changes when the CA, the online key or the sealing key is replaced.
func (c *Cluster) keysDigest() []byte {
	sum := sha256.Sum256(slices.Concat(c.Authorities, c.OnlineKeyPublic, []byte(c.SealingKey)))
	return sum[:]
}

// Backup is the last backup of a cluster.
type Backup struct {
	At   time.Time
	Node string
	// LacksKeys says that the CA, the online key or the sealing key was replaced afterwards.
	LacksKeys bool
}

// LastBackup returns the last backup, if the cluster has made one.
func (m *Machine) LastBackup() (Backup, bool) {
	var row backupRow
	if !m.read(keyBackup, &row) {
		return Backup{}, false
	}
	c, _ := m.Cluster()
	return Backup{At: row.At, Node: row.Node, LacksKeys: !bytes.Equal(row.Keys, c.keysDigest())}, true
}
