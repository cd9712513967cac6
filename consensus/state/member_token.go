package state

import (
	"crypto/sha256"
	"crypto/subtle"
	"maps"
	"slices"
	"time"

	"redflag/api"
)

// CreateToken creates an enrolment token for a number of agents or nodes. The
// state holds only the hash of its secret. Repeating it with the same content is
// accepted.
type CreateToken struct {
	Token      api.Token     `cbor:"1,keyasint"` // Used, Revoked and both times are ignored
	SecretHash []byte        `cbor:"2,keyasint"` // SHA-256
	TTL        time.Duration `cbor:"3,keyasint"` // counted from the entry's time
}

func (CreateToken) entryType() EntryType { return TypeCreateToken }

func (e CreateToken) apply(t *tx) []*api.Error { return singleResult(e.create(t)) }

func (e CreateToken) create(t *tx) *api.Error {
	if err := checkID("token", e.Token.ID); err != nil {
		return toAPIError(err)
	}
	key := idKey(keyToken, e.Token.ID)
	var have tokenRow
	if t.get(key, &have) {
		if !e.matches(&have) {
			return api.Errorf(api.CodeConflict, "token %s exists with other content", e.Token.ID)
		}
		return nil
	}
	asked := api.CreateTokenRequest{
		Kind: e.Token.Kind, Seats: e.Token.Seats, Labels: e.Token.Labels, TTL: api.Duration(e.TTL),
		AllowLabels: e.Token.AllowLabels, Region: e.Token.Region, IDPrefix: e.Token.IDPrefix, Replaces: e.Token.Replaces,
	}
	if err := checkToken(&asked); err != nil {
		return toAPIError(err)
	}
	if len(e.SecretHash) != sha256.Size {
		return api.Errorf(api.CodeInvalid, "the token's hash is not a SHA-256")
	}
	if err := t.refuseSession("add nodes, which have the cluster's keys"); err != nil && e.Token.Kind == api.TokenNode {
		return err
	}
	if err := t.checkReplaceable(&e.Token); err != nil {
		return err
	}
	token := e.Token
	token.CreatedAt = t.now
	token.ExpiresAt = t.now.Add(e.TTL)
	token.Used = 0
	token.Revoked = false
	t.put(key, tokenRow{Token: token, SecretHash: e.SecretHash, Person: t.by.Person, Scope: t.by.Scope})
	return nil
}

// matches reports whether row is the token that e creates.
func (e CreateToken) matches(row *tokenRow) bool {
	return e.Token.Kind == row.Token.Kind &&
		e.Token.Seats == row.Token.Seats &&
		e.TTL == row.Token.ExpiresAt.Sub(row.Token.CreatedAt) &&
		maps.Equal(e.Token.Labels, row.Token.Labels) &&
		slices.Equal(e.Token.AllowLabels, row.Token.AllowLabels) &&
		e.Token.Region == row.Token.Region && e.Token.IDPrefix == row.Token.IDPrefix &&
		e.Token.Replaces == row.Token.Replaces &&
		subtle.ConstantTimeCompare(e.SecretHash, row.SecretHash) == 1
}

// RevokeToken revokes an enrolment token. Members that have used it stay.
type RevokeToken struct {
	ID string `cbor:"1,keyasint"`
}

func (RevokeToken) entryType() EntryType { return TypeRevokeToken }

func (e RevokeToken) apply(t *tx) []*api.Error {
	key := idKey(keyToken, e.ID)
	var row tokenRow
	if !t.get(key, &row) {
		return singleResult(api.Errorf(api.CodeNotFound, "token %q is not known", e.ID))
	}
	row.Token.Revoked = true
	t.put(key, row)
	return singleResult(nil)
}

// CheckToken returns an error if an enrolment token is not valid at the time now. It does not check whether the token
// has uses left, because repeating an enrolment costs no use. Nodes call CheckToken before they propose an enrolment,
// so that callers without a token cannot fill the log.
func (m *Machine) CheckToken(kind api.TokenKind, id string, secretHash []byte, now time.Time) *api.Error {
	var row tokenRow
	if !m.read(idKey(keyToken, id), &row) {
		return errInvalidToken()
	}
	return row.checkValid(kind, secretHash, now)
}

// loadValidToken returns an enrolment token, or an error if the secret is wrong or the token cannot enrol this kind
// of machine now.
func (t *tx) loadValidToken(kind api.TokenKind, id string, secretHash []byte) (tokenRow, *api.Error) {
	var row tokenRow
	if !t.get(idKey(keyToken, id), &row) {
		return row, errInvalidToken()
	}
	return row, row.checkValid(kind, secretHash, t.now)
}

// checkValid refuses a wrong secret, a wrong kind of machine, and a token that is revoked or has expired.
func (r *tokenRow) checkValid(kind api.TokenKind, secretHash []byte, now time.Time) *api.Error {
	switch {
	case subtle.ConstantTimeCompare(r.SecretHash, secretHash) != 1:
		return errInvalidToken()
	case r.Token.Kind != kind:
		return api.Errorf(api.CodeDenied, "token %s admits no %s", r.Token.ID, kind).
			WithHint("redflag token create --kind %s", kind)
	case r.Token.Revoked:
		return api.Errorf(api.CodeDenied, "token %s is revoked", r.Token.ID)
	case !now.Before(r.Token.ExpiresAt):
		return api.Errorf(api.CodeDenied, "token %s has expired", r.Token.ID)
	}
	return nil
}

// errInvalidToken returns the same error for an unknown token and a wrong secret, so that it does not reveal whether
// the token exists.
func errInvalidToken() *api.Error {
	return api.Errorf(api.CodeUnauthenticated, "the enrolment token is not valid").
		WithHint("redflag token create makes one")
}

// consumeTokenUse counts one use of an enrolment token, or returns an error if it has no uses left.
func (t *tx) consumeTokenUse(kind api.TokenKind, id string, secretHash []byte) *api.Error {
	row, err := t.loadValidToken(kind, id, secretHash)
	if err != nil {
		return err
	}
	if row.Token.Used >= row.Token.Seats {
		return api.Errorf(api.CodeDenied, "token %s has no uses left (all %d are used)", id, row.Token.Seats)
	}
	row.Token.Used++
	t.put(idKey(keyToken, id), row)
	return nil
}
