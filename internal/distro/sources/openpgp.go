package sources

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

// openPGPKeys returns the keys in a file, or nil if it is not an OpenPGP key file.
func openPGPKeys(file []byte) openpgp.EntityList {
	read := openpgp.ReadKeyRing
	if bytes.HasPrefix(bytes.TrimSpace(file), []byte("-----BEGIN")) {
		read = openpgp.ReadArmoredKeyRing
	}
	keys, _ := read(bytes.NewReader(file)) // nil after an error
	return keys
}

func (keys Keys) ring() (all openpgp.EntityList) {
	for _, file := range keys {
		all = append(all, openPGPKeys(file)...)
	}
	return all
}

func isOpenPGPKey(file []byte) bool { return len(openPGPKeys(file)) > 0 }

// readSigned reads an index or its signature.
func readSigned(r io.Reader) ([]byte, error) {
	return io.ReadAll(bounded.Reader(r, "the index or its signature", maxRelease))
}

// detachedSigner is openPGPSigner for a signature in a file of its own, which may be nil.
func detachedSigner(index *api.FrozenIndex, file *api.Content, open Open, keys Keys) (Signer, error) {
	signed, err := parse(open, index.Content, readSigned)
	if err != nil || file == nil {
		return Signer{}, err
	}
	signature, err := parse(open, *file, readSigned)
	if err != nil {
		return Signer{}, err
	}
	return openPGPSigner(index.Origins[0], signed, signature, keys)
}

// openPGPSigner returns the signer of the index at url.
func openPGPSigner(url string, signed, signature []byte, keys Keys) (s Signer, err error) {
	if len(signature) == 0 {
		return s, nil
	}
	if s.Key, s.Name, err = check(keys.ring(), signed, signature); err != nil {
		return s, api.Errorf(api.CodeInvalid, "the signature of %s is wrong: %v", url, err).
			WithHint("try another node with --server; if that node has the same file, ask the vendor")
	}
	return s, nil
}

// unarmored returns the packets of a signature in either form.
func unarmored(signature []byte) ([]byte, error) {
	if !bytes.HasPrefix(bytes.TrimSpace(signature), []byte("-----BEGIN")) {
		return signature, nil
	}
	block, err := armor.Decode(bytes.NewReader(signature))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(block.Body)
}

// signaturesIn returns the signatures that name their key, up to the first damaged packet.
func signaturesIn(signature []byte) (all []*packet.Signature) {
	packets := packet.NewReader(bytes.NewReader(signature))
	for {
		p, err := packets.Next()
		if err != nil {
			return all
		}
		if s, ok := p.(*packet.Signature); ok && s.IssuerKeyId != nil {
			all = append(all, s)
		}
	}
}

// check verifies a signature with the first of its signing keys that is in keys. If none is, check only returns the
// fingerprint of the last signing key.
func check(keys openpgp.KeyRing, signed, signature []byte) (key, signer string, err error) {
	signature, err = unarmored(signature)
	if err != nil {
		return "", "", err
	}
	known := false
	for _, s := range signaturesIn(signature) {
		if key = hex.EncodeToString(s.IssuerFingerprint); key == "" {
			key = fmt.Sprintf("%016x", *s.IssuerKeyId)
		}
		known = known || len(keys.KeysById(*s.IssuerKeyId)) > 0
	}
	if key == "" {
		return "", "", fmt.Errorf("it names no key")
	}
	if !known {
		return strings.ToUpper(key), "", nil
	}
	entity, err := openpgp.CheckDetachedSignature(keys, bytes.NewReader(signed), bytes.NewReader(signature), nil)
	if errors.Is(err, pgperrors.ErrKeyExpired) || errors.Is(err, pgperrors.ErrSignatureExpired) {
		return strings.ToUpper(key), "", nil // machines may have the key with a later expiry; the rehearsal will show
	}
	if err != nil {
		return "", "", err
	}
	key = hex.EncodeToString(entity.PrimaryKey.Fingerprint)
	for name := range entity.Identities {
		signer = max(signer, name)
	}
	return strings.ToUpper(key), signer, nil
}
