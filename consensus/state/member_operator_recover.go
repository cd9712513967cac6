package state

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"slices"
	"time"

	"redflag/api"
)

// RecoverOperator creates an admin from a request that is signed with the offline root keys. It needs no existing
// operator, so it works even after an attacker has revoked all of them.
type RecoverOperator struct {
	Request api.RecoverOperatorRequest `cbor:"1,keyasint"`
}

// recoveredLife is how long the key of a recovered admin is valid.
const recoveredLife = 7 * 24 * time.Hour

func (RecoverOperator) entryType() EntryType { return TypeRecoverOperator }

func (e RecoverOperator) apply(t *tx) []*api.Error {
	recovery, err := checkRecovery(&e.Request, t.now, t.rootFile(1), t.rootFile(t.trustVersions()[RoleRoot]))
	if err != nil {
		return singleResult(err)
	}
	if t.get(idKey(keyOperator, recovery.ID), &Operator{}) { // a replayed request must not bring back a revoked admin
		return singleResult(api.Errorf(api.CodeConflict, "there is or was an operator %.128q", recovery.ID).WithHint("choose another name"))
	}
	return PutOperator{
		Operator:  api.Operator{ID: recovery.ID, Role: api.OperatorAdmin, CreatedBy: "root keys", ExpiresAt: t.now.Add(recoveredLife)},
		PublicKey: recovery.PublicKey,
	}.apply(t)
}

// rootFile returns a version of the root metadata, or nil.
func (t *tx) rootFile(version int64) (file []byte) {
	if t.err == nil {
		t.err = viewRow(t.batch, idKey(keyTrustFile, roleFile{role: RoleRoot}.name(version)), func(b []byte) error {
			file = slices.Clone(b)
			return nil
		})
	}
	return file
}

// CheckRecovery verifies the signatures of a request to recover an admin. Nodes call it before they propose
// RecoverOperator, so that strangers cannot fill the log.
func (m *Machine) CheckRecovery(r *api.RecoverOperatorRequest, now time.Time) *api.Error {
	file := func(version int64) []byte {
		b, _ := m.TrustFile(roleFile{role: RoleRoot}.name(version))
		return b
	}
	_, err := checkRecovery(r, now, file(1), file(m.TrustVersions()[RoleRoot]))
	return err
}

// checkRecovery verifies a request to recover an admin, and returns its content. first is the cluster's first root
// metadata, which identifies the cluster. root is the current root metadata, whose keys must have signed the request.
func checkRecovery(r *api.RecoverOperatorRequest, now time.Time, first, root []byte) (recovery api.OperatorRecovery, _ *api.Error) {
	if json.Unmarshal(r.Recovery, &recovery) != nil || len(recovery.PublicKey) != ed25519.PublicKeySize {
		return recovery, api.Errorf(api.CodeInvalid, "the request names no new admin")
	}
	if root == nil {
		return recovery, api.Errorf(api.CodeConflict, "the cluster has no root keys that could sign for an admin")
	}
	if sum := sha256.Sum256(first); recovery.Root != hex.EncodeToString(sum[:]) {
		return recovery, api.Errorf(api.CodeDenied, "the request is for another cluster").WithHint("use the keys of this cluster: --keys")
	}
	if now.Sub(recovery.SignedAt).Abs() > api.RecoveryLife {
		return recovery, api.Errorf(api.CodeDenied, "the request is of %s, which is not within a day of now", recovery.SignedAt.Format(time.RFC3339)).
			WithHint("make a new one, and check the clock")
	}
	if signed, need := countRootSignatures(root, r); need == 0 || signed < need {
		return recovery, api.Errorf(api.CodeDenied, "%d of %d necessary root keys have signed", signed, need).
			WithHint("pass the request to the next holder of a root key: redflag operator recover --request FILE")
	}
	return recovery, nil
}

// rootKeys is the part of root metadata that names the keys of the root role.
type rootKeys struct {
	Signed struct {
		Keys map[string]struct {
			Value struct {
				Public string `json:"public"`
			} `json:"keyval"`
		} `json:"keys"`
		Roles map[string]struct {
			KeyIDs    []string `json:"keyids"`
			Threshold int      `json:"threshold"`
		} `json:"roles"`
	} `json:"signed"`
}

// countRootSignatures returns how many root keys have signed the request, and how many signatures are needed.
func countRootSignatures(root []byte, r *api.RecoverOperatorRequest) (signed, need int) {
	var m rootKeys
	if json.Unmarshal(root, &m) != nil {
		return 0, 0
	}
	role := m.Signed.Roles[RoleRoot]
	message := r.Message()
	seen := map[string]bool{}
	for _, id := range role.KeyIDs {
		public := m.Signed.Keys[id].Value.Public
		if !seen[public] && isValidSignature(public, message, r.Signatures[id]) {
			seen[public] = true
		}
	}
	return len(seen), role.Threshold
}

// isValidSignature verifies a signature with a public key from TUF metadata: an Ed25519 key in hex, or an ECDSA key
// as PEM.
func isValidSignature(public string, message, signature []byte) bool {
	if len(signature) == 0 {
		return false
	}
	if key, err := hex.DecodeString(public); err == nil {
		return len(key) == ed25519.PublicKeySize && ed25519.Verify(key, message, signature)
	}
	block, _ := pem.Decode([]byte(public))
	if block == nil {
		return false
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	key, ok := parsed.(*ecdsa.PublicKey)
	digest := sha256.Sum256(message)
	return err == nil && ok && ecdsa.VerifyASN1(key, digest[:], signature)
}
