package state

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"

	"redflag/api"
)

// InitCluster creates the cluster. It can happen only once: repeating it with the
// same content is accepted, any other content is a conflict.
type InitCluster struct {
	ClusterID       string `cbor:"1,keyasint"`
	Authorities     []byte `cbor:"2,keyasint"` // PEM, the cluster's CA bundle
	SealedCAKey     []byte `cbor:"3,keyasint"`
	SealedOnlineKey []byte `cbor:"4,keyasint"`
	OnlineKeyPublic []byte `cbor:"5,keyasint"` // PKIX DER
	// OperatorTokenHash is the SHA-256 of the first operator's API token. It is set instead of FounderKey in
	// stored entries; see stored_operator.go.
	OperatorTokenHash []byte `cbor:"6,keyasint"`
	// FounderKey is the public key of the first operator.
	FounderKey []byte `cbor:"7,keyasint,omitempty"`
	// Level is the log level with which the cluster begins. Without it, the first node's Announce sets the level.
	Level int `cbor:"8,keyasint,omitempty"`
}

func (InitCluster) entryType() EntryType { return TypeInitCluster }

func (e InitCluster) apply(t *tx) []*api.Error {
	if err := checkID("cluster id", e.ClusterID); err != nil {
		return singleResult(toAPIError(err))
	}
	if len(e.OperatorTokenHash) != sha256.Size && len(e.FounderKey) != ed25519.PublicKeySize {
		return singleResult(api.Errorf(api.CodeInvalid, "the cluster has no first operator"))
	}
	var have Cluster
	if t.get(keyCluster, &have) {
		if !e.matches(&have) {
			return singleResult(api.Errorf(api.CodeConflict, "cluster %s already exists", have.ID))
		}
		return singleResult(nil)
	}
	t.putCluster(Cluster{
		ID:                e.ClusterID,
		Authorities:       e.Authorities,
		SealedCAKey:       e.SealedCAKey,
		SealedOnlineKey:   e.SealedOnlineKey,
		OnlineKeyPublic:   e.OnlineKeyPublic,
		OperatorTokenHash: e.OperatorTokenHash,
		CreatedAt:         t.now,
	})
	if levels := t.levels(); e.Level > levels.Level {
		levels.Level = e.Level
		t.putLevels(levels)
	}
	if len(e.FounderKey) > 0 {
		t.put(idKey(keyOperator, api.Founder), Operator{
			Operator:  api.Operator{ID: api.Founder, Role: api.OperatorAdmin, CreatedAt: t.now},
			PublicKey: e.FounderKey,
		})
	}
	return singleResult(nil)
}

// putCluster writes the Cluster row and keeps a copy in memory, because every poll of an agent reads the row.
func (t *tx) putCluster(c Cluster) {
	t.put(keyCluster, c)
	t.machine.index.identity = &c
}

// matches reports whether c is the cluster that e creates.
func (e InitCluster) matches(c *Cluster) bool {
	return e.ClusterID == c.ID &&
		bytes.Equal(e.Authorities, c.Authorities) &&
		bytes.Equal(e.SealedCAKey, c.SealedCAKey) &&
		bytes.Equal(e.SealedOnlineKey, c.SealedOnlineKey) &&
		bytes.Equal(e.OnlineKeyPublic, c.OnlineKeyPublic) &&
		bytes.Equal(e.OperatorTokenHash, c.OperatorTokenHash)
}
