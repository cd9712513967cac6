package access

import (
	"bytes"
	"crypto/subtle"
	"net/http"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// checkToken returns the operator of an API token. It signs a change with the key that belongs
// to the token, so that the other nodes can verify it. With a token of a version without keys
// the change has no signature: see state.Machine.RequiresSignatures.
func (g *Guard) checkToken(r *http.Request, cluster string) (api.Operator, *replica.Request, error) {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	key, named := api.TokenKey(cluster, token)
	secret := key.Secret()
	if !named { // the first operator's token of a version without keys
		key.Operator, secret = api.Founder, token
	}
	op, _ := g.replica.State().Operator(key.Operator)
	withKey := len(op.PublicKey) > 0
	valid := op.Token && bytes.Equal(key.Public(), op.PublicKey)
	if !withKey {
		valid = subtle.ConstantTimeCompare(pki.HashSecret(secret), op.SecretHash) == 1
	}
	if !valid {
		return api.Operator{}, nil, api.Errorf(api.CodeUnauthenticated, "the API token is not valid here").
			WithHint("is the credential file from this cluster? Without any admin: redflag operator recover")
	}
	if !op.Live(time.Now()) {
		return api.Operator{ID: op.ID}, nil, api.Errorf(api.CodeUnauthenticated, "the API token of %s has expired", op.ID).
			WithHint("%s", state.ExpiredHint(&op.Operator, time.Now()))
	}
	if isRead(r) || !withKey {
		return op.Operator, nil, nil
	}
	body, err := readBody(r)
	if err != nil {
		return api.Operator{}, nil, err
	}
	return op.Operator, &replica.Request{SignedRequest: key.Request(r.Method, r.URL.RequestURI(), body, time.Now()), From: AuditedAddress(r)}, nil
}
