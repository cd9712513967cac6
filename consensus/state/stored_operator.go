package state

import (
	"bytes"
	"crypto/ed25519"
	"time"

	"redflag/api"
)

// UpgradeOperator replaces an operator's API token from an old version with a key. Once all operators have keys,
// every change needs a signature, and this entry can no longer be proposed.
type UpgradeOperator struct {
	ID        string `cbor:"1,keyasint"`
	PublicKey []byte `cbor:"2,keyasint"`
}

func (UpgradeOperator) entryType() EntryType { return TypeUpgradeOperator }

func (e UpgradeOperator) apply(t *tx) []*api.Error { return singleResult(e.upgrade(t)) }

func (e UpgradeOperator) upgrade(t *tx) *api.Error {
	if len(e.PublicKey) != ed25519.PublicKeySize {
		return api.Errorf(api.CodeInvalid, "the key of operator %.128q is no Ed25519 key", e.ID)
	}
	row, ok := t.loadOperator(e.ID)
	switch {
	case ok && bytes.Equal(row.PublicKey, e.PublicKey):
		return nil // already upgraded, so there is nothing to do
	case !ok || len(row.PublicKey) > 0 || !row.Live(t.now):
		return api.Errorf(api.CodeConflict, "operator %.128q has no API token that a key could replace", e.ID)
	}
	row.SecretHash = nil
	row.PublicKey = e.PublicKey
	t.put(idKey(keyOperator, e.ID), row)
	if e.ID == api.Founder {
		t.dropFounderToken()
	}
	return nil
}

// lacksKey reports whether an operator still has an old API token instead of a key. It is false for viewers, and for
// operators whose token is not valid at the time now.
func (o *Operator) lacksKey(now time.Time) bool {
	return len(o.PublicKey) == 0 && o.Role != api.OperatorViewer && o.Live(now)
}

func legacyFirstOperator(c *Cluster) (Operator, bool) {
	if c == nil || len(c.OperatorTokenHash) == 0 {
		return Operator{}, false
	}
	return Operator{
		Operator:   api.Operator{ID: api.Founder, Role: api.OperatorAdmin, CreatedAt: c.CreatedAt},
		SecretHash: c.OperatorTokenHash,
	}, true
}

func (t *tx) dropFounderToken() {
	var c Cluster
	if t.get(keyCluster, &c) {
		c.OperatorTokenHash = nil
		t.putCluster(c)
	}
}
