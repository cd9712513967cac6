package sources

import (
	"crypto"
	"io"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

// KeyStrength says how apt 3 judges a key.
type KeyStrength int

// The strengths, from the worst on.
const (
	KeyMissing  KeyStrength = iota
	KeyWithSHA1             // its self-signatures use SHA-1
	KeyAccepted
)

// SigningKey returns the strength of the best of keys that a signature names. file is an InRelease or a Release.gpg. The
// signature is not verified.
func (keys Keys) SigningKey(file []byte) (best KeyStrength) {
	if block, _ := clearsign.Decode(file); block != nil {
		file, _ = io.ReadAll(block.ArmoredSignature.Body) // a damaged signature names no key
	}
	signature, _ := unarmored(file) // likewise
	ring := keys.ring()
	for _, s := range signaturesIn(signature) {
		for _, key := range ring.KeysById(*s.IssuerKeyId) {
			best = max(best, strengthOf(key))
		}
	}
	return best
}

func strengthOf(key openpgp.Key) KeyStrength {
	usesSHA1 := func(s *packet.Signature) bool { return s != nil && s.Hash == crypto.SHA1 }
	if isSubkey := key.PublicKey != key.Entity.PrimaryKey; isSubkey {
		if usesSHA1(key.SelfSignature) || usesSHA1(key.SelfSignature.EmbeddedSignature) {
			return KeyWithSHA1
		}
	}
	strength := KeyAccepted
	for _, identity := range key.Entity.Identities {
		if identity.SelfSignature != nil && !usesSHA1(identity.SelfSignature) {
			return KeyAccepted
		}
		strength = KeyWithSHA1
	}
	return strength
}
