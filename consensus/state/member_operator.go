package state

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/subtle"
	"slices"
	"time"

	"redflag/api"
)

// PutOperator creates an operator with a key, or with an API token. The state has only the
// public half. Repeating it with the same key is accepted.
type PutOperator struct {
	Operator api.Operator `cbor:"1,keyasint"` // CreatedAt and RevokedAt are ignored
	// SecretHash is the SHA-256 of an API token's secret. Versions without keys made it;
	// newer ones leave it empty.
	SecretHash []byte `cbor:"2,keyasint"`
	PublicKey  []byte `cbor:"3,keyasint,omitempty"` // Ed25519, see api.OperatorKey
	// Renew replaces the valid key of an operator with this ID and role.
	Renew bool `cbor:"4,keyasint,omitempty"`
}

// Operator is an operator with what proves its identity.
type Operator struct {
	api.Operator `cbor:"1,keyasint"`
	SecretHash   []byte `cbor:"2,keyasint"`
	PublicKey    []byte `cbor:"3,keyasint,omitempty"`
	// Person is the person whose session this is, or who has created the operator in a session.
	Person string `cbor:"4,keyasint,omitempty"`
	// IDClaims is the ID token of a session, without its signature; see keptClaims.
	IDClaims string `json:"-" cbor:"20,keyasint,omitempty"`
	// TakenOver says that Person has only renewed the credential, so others may rely on it. Revoking it by name clears this.
	TakenOver bool `cbor:"9,keyasint,omitempty"`
}

func (PutOperator) entryType() EntryType { return TypePutOperator }

func (e PutOperator) level() int {
	if e.Operator.Role == api.OperatorAdmin && e.Operator.Scope != nil {
		return levelScopes
	}
	if e.Operator.ID == api.Founder && e.Renew {
		return levelFounder
	}
	if e.Operator.ScopeOnly {
		return LevelAccess
	}
	if e.Operator.Scope != nil && e.Operator.Scope.HasAlternatives() {
		return levelAlternatives
	}
	if len(e.PublicKey) > 0 {
		return levelSigned
	}
	return 1
}

func (e PutOperator) apply(t *tx) []*api.Error { return single(e.put(t)) }

func (e PutOperator) put(t *tx) *api.Error {
	if err := checkID("operator", e.Operator.ID); err != nil {
		return refusal(err)
	}
	var have Operator
	live := t.get(idKey(keyOperator, e.Operator.ID), &have) && have.Live(t.now)
	reserved := e.Operator.ID == api.Founder && (!e.Renew || !live || !t.uses(levelFounder))
	if e.Operator.Role.Rank() < 0 || reserved || (len(e.SecretHash) != sha256.Size && len(e.PublicKey) != ed25519.PublicKeySize) {
		return api.Errorf(api.CodeInvalid, "the operator has no role, no key or a reserved name")
	}
	if e.Operator.Token && e.Operator.Role == api.OperatorAdmin {
		return api.Errorf(api.CodeInvalid, "an API token cannot have the role %s", api.OperatorAdmin)
	}
	if err := t.checkBesideSessions(&e.Operator); err != nil {
		return err
	}
	if live {
		if subtle.ConstantTimeCompare(have.SecretHash, e.SecretHash) == 1 && bytes.Equal(have.PublicKey, e.PublicKey) {
			return nil
		}
		narrowed := t.uses(levelScopes) && Governs(&have.Operator) && !Governs(&e.Operator)
		if !e.Renew || have.Role != e.Operator.Role || narrowed { // the last admin must stay one
			return api.Errorf(api.CodeConflict, "operator %s has a key already", e.Operator.ID).
				WithHint("renew it: %s; to change its role or scope, revoke it first: redflag operator revoke %s", have.RenewCommand(), have.ID)
		}
	}
	row := Operator{Operator: e.Operator, SecretHash: e.SecretHash, PublicKey: e.PublicKey, Person: t.by.Person, TakenOver: t.takesOver(&have)}
	row.CreatedAt, row.RevokedAt = t.now, time.Time{}
	row.ScopeOnly = row.ScopeOnly && t.uses(LevelAccess)
	if row.ID == api.Founder {
		row.ExpiresAt = time.Time{}
	}
	t.put(idKey(keyOperator, row.ID), row)
	return nil
}

// HasFirstKey reports whether op is the founder, with the key that the first node has on its disk and in its backups.
func HasFirstKey(op *api.Operator) bool {
	return op.ID == api.Founder && op.CreatedBy == "" && op.RevokedAt.IsZero()
}

// lacksKey reports whether the operator can make changes at the time now, and has only an API
// token of a version without keys.
func (o *Operator) lacksKey(now time.Time) bool {
	return len(o.PublicKey) == 0 && o.Role != api.OperatorViewer && o.Live(now)
}

// UpgradeOperator replaces the API token of an operator from a version without keys by a
// key. After the last of them, changes need signatures, and nobody can propose this.
type UpgradeOperator struct {
	ID        string `cbor:"1,keyasint"`
	PublicKey []byte `cbor:"2,keyasint"`
}

func (UpgradeOperator) entryType() EntryType { return TypeUpgradeOperator }

func (e UpgradeOperator) apply(t *tx) []*api.Error { return single(e.upgrade(t)) }

func (e UpgradeOperator) upgrade(t *tx) *api.Error {
	if len(e.PublicKey) != ed25519.PublicKeySize {
		return api.Errorf(api.CodeInvalid, "the key of operator %.128q is no Ed25519 key", e.ID)
	}
	row, ok := t.operator(e.ID)
	switch {
	case ok && bytes.Equal(row.PublicKey, e.PublicKey):
		return nil // repeated
	case !ok || len(row.PublicKey) > 0 || !row.Live(t.now):
		return api.Errorf(api.CodeConflict, "operator %.128q has no API token that a key could replace", e.ID)
	}
	row.SecretHash, row.PublicKey = nil, e.PublicKey
	t.put(idKey(keyOperator, e.ID), row)
	if e.ID == api.Founder {
		t.dropFounderToken()
	}
	return nil
}

// operator returns an operator. The founder of a cluster from a version without keys is part
// of the Cluster row.
func (t *tx) operator(id string) (row Operator, ok bool) {
	if t.get(idKey(keyOperator, id), &row) || id != api.Founder {
		return row, row.ID != ""
	}
	return founder(t.machine.index.identity)
}

func founder(c *Cluster) (Operator, bool) {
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

// RevokeOperator revokes an operator's key or token, or a person, whom the ID of a session names too. The last admin
// with a key cannot be revoked, because nobody could create another one.
type RevokeOperator struct {
	// ID can also be a person's present name or address, from levelPeople.
	ID string `cbor:"1,keyasint"`
}

func (RevokeOperator) entryType() EntryType { return TypeRevokeOperator }

func (e RevokeOperator) apply(t *tx) []*api.Error {
	if t.uses(levelPeople) {
		id, err := idCalled(t.get, allRows[personRow](t, keyPerson), e.ID)
		if err != nil {
			return single(err)
		}
		e.ID = id
	}
	return single(e.revoke(t))
}

func (e RevokeOperator) revoke(t *tx) *api.Error {
	row, ok := t.operator(e.ID)
	if !ok {
		if t.revokePerson(e.ID) {
			return nil
		}
		if e.ID == api.Founder { // of a version without keys; it was revoked before
			return nil
		}
		return api.Errorf(api.CodeNotFound, "operator %q is not known", e.ID)
	}
	if !row.RevokedAt.IsZero() && !row.TakenOver {
		return nil
	}
	if Governs(&row.Operator) && row.Live(t.now) && t.admins() == 1 {
		return api.Errorf(api.CodeConflict, "no other admin is left").
			WithHint("make one first: redflag operator create NAME --role admin --out FILE")
	}
	if len(row.PublicKey) == 0 && e.ID == api.Founder {
		t.dropFounderToken()
		return nil
	}
	row.RevokedAt = t.now
	row.TakenOver = false
	t.put(idKey(keyOperator, e.ID), row)
	return nil
}

// Governs reports whether op is an admin of the whole cluster, who can create and renew operators.
func Governs(op *api.Operator) bool { return op.Role == api.OperatorAdmin && op.Scope == nil }

// admins counts the admins of the whole cluster with a valid key or token.
func (t *tx) admins() int {
	admins := 0
	for _, op := range t.operators() {
		if Governs(&op.Operator) && op.Live(t.now) {
			admins++
		}
	}
	return admins
}

// operators returns all operators.
func (t *tx) operators() (ops []Operator) {
	if op, ok := founder(t.machine.index.identity); ok {
		ops = append(ops, op)
	}
	return append(ops, allRows[Operator](t, keyOperator)...)
}

// Operators returns all operators, the first one of a version without keys before the others.
func (m *Machine) Operators() []Operator {
	c, _ := m.Cluster()
	rows := readAll[Operator](m, keyOperator)
	if op, ok := founder(&c); ok {
		rows = slices.Insert(rows, 0, op)
	}
	return rows
}

// Operator returns an operator or a session.
func (m *Machine) Operator(id string) (row Operator, ok bool) {
	if row = signer(m.read, id); row.ID != "" || id != api.Founder {
		return row, row.ID != ""
	}
	c, _ := m.Cluster()
	return founder(&c)
}
