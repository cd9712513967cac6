package state

import (
	"time"

	"redflag/api"
)

// ChangeCA starts the next stage of a CA rotation. The proposing node creates the
// bundle and the sealed keys. Version is the version of the bundle that it started
// from, so that of two concurrent changes only one succeeds.
type ChangeCA struct {
	Version     uint64      `cbor:"1,keyasint"`
	Stage       api.CAStage `cbor:"2,keyasint"`
	Authorities []byte      `cbor:"3,keyasint"` // PEM, the signing authority first
	SealedKey   []byte      `cbor:"4,keyasint"` // of the signing authority
	SealedNext  []byte      `cbor:"5,keyasint,omitempty"`
	SealingKey  string      `cbor:"6,keyasint,omitempty"` // ID of the key that encrypts both
}

func (ChangeCA) entryType() EntryType { return TypeChangeCA }

func (e ChangeCA) apply(t *tx) []*api.Error {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return singleResult(errNoCluster())
	}
	if e.Version != c.CAVersion {
		return singleResult(api.Errorf(api.CodeConflict, "the CA bundle has changed in the meantime").WithHint("redflag ca status"))
	}
	if e.SealingKey != c.SealingKey {
		return singleResult(errOtherSealingKey())
	}
	if len(e.Authorities) == 0 || len(e.SealedKey) == 0 {
		return singleResult(api.Errorf(api.CodeInvalid, "the CA bundle is empty"))
	}
	if next := map[api.CAStage]api.CAStage{
		api.CASteady: api.CASpread, api.CASpread: api.CAReissue, api.CAReissue: api.CASteady,
	}; next[c.CAStage] != e.Stage {
		return singleResult(api.Errorf(api.CodeConflict, "stage %q cannot follow %q", e.Stage, c.CAStage))
	}
	c.Authorities = e.Authorities
	c.SealedCAKey = e.SealedKey
	c.SealedNextCAKey = e.SealedNext
	c.CAStage = e.Stage
	c.CAVersion = t.index
	c.CASince = t.now
	t.putCluster(c)
	return singleResult(nil)
}

// ConfirmTrust records which CA bundle members have, and which authority issued
// their certificates. Unknown members are ignored.
type ConfirmTrust struct {
	Members []Confirmation `cbor:"1,keyasint"`
}

// Confirmation is the confirmation of one member.
type Confirmation struct {
	Node    bool   `cbor:"1,keyasint,omitempty"`
	ID      string `cbor:"2,keyasint"`
	Version uint64 `cbor:"3,keyasint"`
	Issuer  string `cbor:"4,keyasint"`
}

func (ConfirmTrust) entryType() EntryType { return TypeConfirmTrust }

func (e ConfirmTrust) apply(t *tx) []*api.Error {
	out := make([]*api.Error, len(e.Members))
	for i, c := range e.Members {
		out[i] = c.confirm(t)
	}
	return out
}

func (c Confirmation) confirm(t *tx) *api.Error {
	if len(c.Issuer) > 64 {
		return api.Errorf(api.CodeInvalid, "the issuer is no key id")
	}
	if c.Node {
		var n api.Node
		if t.get(idKey(keyNode, c.ID), &n) {
			n.Confirmed = c.Version
			n.Issuer = c.Issuer
			t.put(idKey(keyNode, c.ID), n)
		}
		return nil
	}
	var row agentRow
	if t.get(idKey(keyAgent, c.ID), &row) {
		row.Confirmed = c.Version
		row.Issuer = c.Issuer
		t.putAgent(row)
	}
	return nil
}

// RevokeAgent revokes an agent: its certificate is no longer accepted, and new
// rollouts do not include it. The id can be enrolled again with another key.
type RevokeAgent struct {
	ID string `cbor:"1,keyasint"`
	// Until is when the last certificate for the agent's key expires. After that
	// the revocation list can omit the key.
	Until time.Time `cbor:"2,keyasint"`
}

func (RevokeAgent) entryType() EntryType { return TypeRevokeAgent }

func (e RevokeAgent) apply(t *tx) []*api.Error {
	var row agentRow
	if !t.get(idKey(keyAgent, e.ID), &row) {
		return singleResult(api.Errorf(api.CodeNotFound, "agent %q is not known", e.ID))
	}
	t.revokeAgent(&row, e.Until)
	return singleResult(nil)
}

// revokeAgent revokes the key of an agent, unless the agent is already revoked.
func (t *tx) revokeAgent(row *agentRow, until time.Time) {
	if !row.Agent.RevokedAt.IsZero() {
		return
	}
	row.Agent.RevokedAt = t.now
	t.putAgent(*row)
	t.machine.index.removeAgent(&row.Agent, row.Ordinal)
	t.deleteInventory(row.Agent.ID)
	t.revoke(row.Agent.KeyID, until)
}

// revocation is a revoked key.
type revocation struct {
	KeyID string    `cbor:"1,keyasint"`
	At    time.Time `cbor:"2,keyasint"`
	Until time.Time `cbor:"3,keyasint"`
}

// revoke adds a key to the revocation list. It also removes from the list the keys whose certificates have all
// expired.
func (t *tx) revoke(keyID string, until time.Time) {
	if until.IsZero() {
		until = t.now.Add(maxCertificateLife)
	}
	var ended [][]byte
	from, to := kindSpan(keyRevoked)
	if t.err == nil {
		t.err = scanRows(t.batch, from, to, func(k, v []byte) (bool, error) {
			var r revocation
			err := unmarshal(v, &r)
			if r.Until.Before(t.now) {
				ended = append(ended, append([]byte(nil), k...))
			}
			return true, err
		})
	}
	x := t.machine.index
	for _, k := range ended {
		t.delete(k)
		delete(x.revoked, string(k[1:]))
	}
	t.put(idKey(keyRevoked, keyID), revocation{KeyID: keyID, At: t.now, Until: until})
	t.put(keyRevocations, t.index)
	x.revoked[keyID] = struct{}{}
	x.revocations = t.index
}

// maxCertificateLife is longer than the lifetime of any certificate.
const maxCertificateLife = 367 * 24 * time.Hour

// Revoked reports whether the key of a node or an agent was revoked.
func (m *Machine) Revoked(keyID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, ok := m.index.revoked[keyID]
	return ok
}

// Revocations returns the revoked keys and the version of the list.
func (m *Machine) Revocations() (version uint64, keyIDs []string) {
	m.read(keyRevocations, &version)
	for _, r := range readAll[revocation](m, keyRevoked) {
		keyIDs = append(keyIDs, r.KeyID)
	}
	return version, keyIDs
}

// RevocationVersion returns the version of the revocation list.
func (m *Machine) RevocationVersion() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.revocations
}

// Unconfirmed returns the IDs of up to limit nodes and agents that have not confirmed this version of the CA bundle,
// or whose certificate comes from another issuer. If issuer is empty, only the version is checked.
func (m *Machine) Unconfirmed(version uint64, issuer string, limit int) []string {
	var out []string
	lacks := func(v uint64, by string) bool { return v < version || (issuer != "" && by != issuer) }
	for _, n := range m.Nodes() {
		if len(out) < limit && lacks(n.Confirmed, n.Issuer) {
			out = append(out, n.ID)
		}
	}
	from, to := kindSpan(keyAgent)
	it, err := m.rows(from, to)
	if err != nil {
		return out
	}
	for ok := it.First(); ok && len(out) < limit; ok = it.Next() {
		var row agentRow
		if err := unmarshal(it.Value(), &row); err != nil {
			m.fail(err)
			break
		}
		if row.Agent.RevokedAt.IsZero() && lacks(row.Confirmed, row.Issuer) {
			out = append(out, row.Agent.ID)
		}
	}
	m.fail(it.Close())
	return out
}
