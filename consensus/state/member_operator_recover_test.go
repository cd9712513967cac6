package state

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// sampleRootKeys are two root keys, always the same, for golden files.
var sampleRootKeys = []ed25519.PrivateKey{ed25519.NewKeyFromSeed(digest("root 1")), ed25519.NewKeyFromSeed(digest("root 2"))}

// signableRoot is the part of root metadata that names these keys. need of them must sign.
func signableRoot(need int) []byte {
	var keys, ids []string
	for i, k := range sampleRootKeys {
		ids = append(ids, fmt.Sprintf("%q", hexDigest(fmt.Sprint("key ", i))))
		keys = append(keys, fmt.Sprintf(`%s: {"keytype": "ed25519", "keyval": {"public": %q}}`, ids[i], hex.EncodeToString(k.Public().(ed25519.PublicKey))))
	}
	return fmt.Appendf(nil, `{"signed": {"keys": {%s}, "roles": {"root": {"keyids": [%s], "threshold": %d}}}}`,
		strings.Join(keys, ", "), strings.Join(ids, ", "), need)
}

// recovery requests an admin with the signatures of these keys, for a cluster whose first
// root is {}.
func recovery(id string, at time.Time, keys ...ed25519.PrivateKey) RecoverOperator {
	first := sha256.Sum256([]byte("{}"))
	b, err := json.Marshal(api.OperatorRecovery{ID: id, PublicKey: digest(id), SignedAt: at, Root: hex.EncodeToString(first[:])})
	if err != nil {
		panic(err)
	}
	e := RecoverOperator{api.RecoverOperatorRequest{Recovery: b, Signatures: map[string][]byte{}}}
	for i, k := range sampleRootKeys {
		for _, by := range keys {
			if k.Equal(by) {
				e.Request.Signatures[hexDigest(fmt.Sprint("key ", i))] = ed25519.Sign(by, e.Request.Message())
			}
		}
	}
	return e
}

// Enough root keys can create an admin without any operator, once and for this cluster.
func TestRecoverOperator(t *testing.T) {
	r := newRig(t)
	r.refuses(api.CodeConflict, recovery("ada", r.now, sampleRootKeys...))
	r.must(PutTrust{Root: &Metadata{1, []byte("{}")}}, PutTrust{Root: &Metadata{2, signableRoot(2)}})
	one := recovery("ada", r.now, sampleRootKeys[0])
	r.refuses(api.CodeDenied, one)
	twice := recovery("ada", r.now, sampleRootKeys[0])
	for _, s := range twice.Request.Signatures {
		twice.Request.Signatures[hexDigest("key 1")] = s
	}
	r.refuses(api.CodeDenied, twice)
	changed := recovery("ada", r.now, sampleRootKeys...)
	changed.Request.Recovery = []byte(strings.Replace(string(changed.Request.Recovery), "ada", "eve", 1))
	r.refuses(api.CodeDenied, changed)
	r.refuses(api.CodeDenied, recovery("ada", r.now.Add(-api.RecoveryLife-time.Minute), sampleRootKeys...))

	valid := recovery("ada", r.now, sampleRootKeys...)
	require.Nil(t, r.CheckRecovery(&valid.Request, r.now))
	r.must(valid)
	ada, _ := r.Operator("ada")
	require.Equal(t, api.OperatorAdmin, ada.Role)
	require.Equal(t, digest("ada"), ada.PublicKey)
	r.must(PutOperator{Operator: api.Operator{ID: "bob", Role: api.OperatorAdmin}, SecretHash: digest("bob")}, RevokeOperator{"ada"})
	r.refuses(api.CodeConflict, valid)
	elsewhere := newRig(t)
	elsewhere.must(PutTrust{Root: &Metadata{1, signableRoot(2)}})
	elsewhere.refuses(api.CodeDenied, valid)
}
