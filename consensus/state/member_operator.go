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

// PutOperator creates an operator with a key or an API token. The state stores only the public key. Repeating it with
// the same key is accepted.
type PutOperator struct {
	Operator api.Operator `cbor:"1,keyasint"` // CreatedAt and RevokedAt are ignored
	// SecretHash is the SHA-256 of an API token's secret. Only stored entries have it; see stored_operator.go.
	SecretHash []byte `cbor:"2,keyasint"`
	PublicKey  []byte `cbor:"3,keyasint,omitempty"` // Ed25519, see api.OperatorKey
	// Renew replaces the valid key of an operator with this ID and role.
	Renew bool `cbor:"4,keyasint,omitempty"`
}

// Operator is the stored row of an operator or of a sign-in session, with its public key.
type Operator struct {
	api.Operator `cbor:"1,keyasint"`
	SecretHash   []byte `cbor:"2,keyasint"`
	PublicKey    []byte `cbor:"3,keyasint,omitempty"`
	// Person is set for a session, and names the person who has signed in. It is also set for an operator that was
	// created in a session, and then names the creator.
	Person string `cbor:"4,keyasint,omitempty"`
	// IDClaims is the ID token of a session, without its signature; see keptClaims.
	IDClaims string `json:"-" cbor:"20,keyasint,omitempty"`
	// TakenOver means that Person has renewed a credential that somebody else created, so other people may depend on it.
	// Revoking the credential by its name clears the flag.
	TakenOver bool `cbor:"9,keyasint,omitempty"`
}

func (PutOperator) entryType() EntryType { return TypePutOperator }

func (e PutOperator) apply(t *tx) []*api.Error { return singleResult(e.put(t)) }

func (e PutOperator) put(t *tx) *api.Error {
	if err := checkID("operator", e.Operator.ID); err != nil {
		return toAPIError(err)
	}
	var have Operator
	live := t.get(idKey(keyOperator, e.Operator.ID), &have) && have.Live(t.now)
	reserved := e.Operator.ID == api.Founder && (!e.Renew || !live)
	if e.Operator.Role.Rank() < 0 || reserved || (len(e.SecretHash) != sha256.Size && len(e.PublicKey) != ed25519.PublicKeySize) {
		return api.Errorf(api.CodeInvalid, "the operator has no role, no key or a reserved name")
	}
	if e.Operator.Token && e.Operator.Role == api.OperatorAdmin {
		return api.Errorf(api.CodeInvalid, "an API token cannot have the role %s", api.OperatorAdmin)
	}
	if err := t.checkSignInRestrictions(&e.Operator); err != nil {
		return err
	}
	if live {
		if subtle.ConstantTimeCompare(have.SecretHash, e.SecretHash) == 1 && bytes.Equal(have.PublicKey, e.PublicKey) {
			return nil
		}
		narrowed := IsClusterAdmin(&have.Operator) && !IsClusterAdmin(&e.Operator)
		if !e.Renew || have.Role != e.Operator.Role || narrowed { // a renewal must not give an admin a scope, or the cluster could lose its last full admin
			return api.Errorf(api.CodeConflict, "operator %s has a key already", e.Operator.ID).
				WithHint("renew it: %s; to change its role or scope, revoke it first: redflag operator revoke %s", have.RenewCommand(), have.ID)
		}
	}
	row := Operator{Operator: e.Operator, SecretHash: e.SecretHash, PublicKey: e.PublicKey, Person: t.by.Person, TakenOver: t.renewsOthersCredential(&have)}
	row.CreatedAt = t.now
	row.RevokedAt = time.Time{}
	if row.ID == api.Founder {
		row.ExpiresAt = time.Time{}
	}
	t.put(idKey(keyOperator, row.ID), row)
	return nil
}

// HasFirstKey reports whether op is the cluster's first operator and still has its original key. That key is also on
// the first node's disk and in its backups.
func HasFirstKey(op *api.Operator) bool {
	return op.ID == api.Founder && op.CreatedBy == "" && op.RevokedAt.IsZero()
}

// loadOperator returns an operator by its ID. A first operator without a key is stored in the Cluster row.
func (t *tx) loadOperator(id string) (row Operator, ok bool) {
	if t.get(idKey(keyOperator, id), &row) || id != api.Founder {
		return row, row.ID != ""
	}
	return legacyFirstOperator(t.machine.index.identity)
}

// RevokeOperator revokes an operator's key or token, or all sessions of a person. The ID of a session also identifies
// its person. The last admin with a key cannot be revoked, because nobody could create another one.
type RevokeOperator struct {
	// ID can also be a person's current name or email address.
	ID string `cbor:"1,keyasint"`
}

func (RevokeOperator) entryType() EntryType { return TypeRevokeOperator }

func (e RevokeOperator) apply(t *tx) []*api.Error {
	id, err := resolveOperatorID(t.get, allRows[personRow](t, keyPerson), e.ID)
	if err != nil {
		return singleResult(err)
	}
	e.ID = id
	return singleResult(e.revoke(t))
}

func (e RevokeOperator) revoke(t *tx) *api.Error {
	row, ok := t.loadOperator(e.ID)
	if !ok {
		if t.revokePerson(e.ID) {
			return nil
		}
		// Already revoked: a first operator without a key has no row after its revocation.
		if e.ID == api.Founder {
			return nil
		}
		return api.Errorf(api.CodeNotFound, "operator %q is not known", e.ID)
	}
	if !row.RevokedAt.IsZero() && !row.TakenOver {
		return nil
	}
	if IsClusterAdmin(&row.Operator) && row.Live(t.now) && t.countClusterAdmins() == 1 {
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

// IsClusterAdmin reports whether op is an admin without a scope. Only such an admin can create and renew operators.
func IsClusterAdmin(op *api.Operator) bool { return op.Role == api.OperatorAdmin && op.Scope == nil }

// countClusterAdmins counts the admins without a scope whose key or token is valid.
func (t *tx) countClusterAdmins() int {
	admins := 0
	for _, op := range t.allOperators() {
		if IsClusterAdmin(&op.Operator) && op.Live(t.now) {
			admins++
		}
	}
	return admins
}

// allOperators returns all operators.
func (t *tx) allOperators() (ops []Operator) {
	if op, ok := legacyFirstOperator(t.machine.index.identity); ok {
		ops = append(ops, op)
	}
	return append(ops, allRows[Operator](t, keyOperator)...)
}

// Operators returns all operators. A first operator without a key comes first.
func (m *Machine) Operators() []Operator {
	c, _ := m.Cluster()
	rows := readAll[Operator](m, keyOperator)
	if op, ok := legacyFirstOperator(&c); ok {
		rows = slices.Insert(rows, 0, op)
	}
	return rows
}

// Operator returns the operator or the sign-in session with an ID.
func (m *Machine) Operator(id string) (row Operator, ok bool) {
	row = loadSigner(m.read, id)
	if row.ID != "" || id != api.Founder {
		return row, row.ID != ""
	}
	c, _ := m.Cluster()
	return legacyFirstOperator(&c)
}
