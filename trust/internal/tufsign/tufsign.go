// Package tufsign signs TUF metadata for the packages trust/signing and
// trust/online. It adapts a crypto.Signer, which may be a hardware token or a key
// service, to go-tuf. It must never load keys itself, and package trust must never
// import it.
package tufsign

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/sigstore/sigstore/pkg/signature"
	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// Sign replaces all signatures of m by those of signers and returns the encoded
// file. Keys can be Ed25519 or ECDSA P-256.
func Sign[T metadata.Roles](m *metadata.Metadata[T], signers ...crypto.Signer) ([]byte, error) {
	m.ClearSignatures()
	for _, s := range signers {
		if err := signWith(m, s); err != nil {
			return nil, err
		}
	}
	file, err := m.ToBytes(false)
	if err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	return file, nil
}

// signWith adds one signature. go-tuf drops the error of a signer, which says what is wrong with a token.
func signWith[T metadata.Roles](m *metadata.Metadata[T], key crypto.Signer) error {
	signer := &reporting{adapter: adapter{key}}
	if _, err := m.Sign(signer); err != nil {
		return fmt.Errorf("sign: %w", cmp.Or(signer.err, err))
	}
	return nil
}

// reporting is an adapter that keeps its last error.
type reporting struct {
	adapter
	err error
}

// SignMessage implements signature.Signer.
func (r *reporting) SignMessage(message io.Reader, _ ...signature.SignOption) (signed []byte, _ error) {
	signed, r.err = r.adapter.SignMessage(message)
	return signed, r.err
}

// adapter adapts a crypto.Signer to go-tuf.
type adapter struct{ key crypto.Signer }

var _ signature.Signer = adapter{}

// PublicKey implements signature.Signer.
func (a adapter) PublicKey(...signature.PublicKeyOption) (crypto.PublicKey, error) {
	return a.key.Public(), nil
}

// SignMessage implements signature.Signer.
func (a adapter) SignMessage(message io.Reader, _ ...signature.SignOption) ([]byte, error) {
	msg, err := io.ReadAll(message)
	if err != nil {
		return nil, err
	}
	switch public := a.key.Public().(type) {
	case ed25519.PublicKey:
		return a.key.Sign(rand.Reader, msg, crypto.Hash(0))
	case *ecdsa.PublicKey:
		if public.Curve != elliptic.P256() {
			return nil, errors.New("the curve of an ECDSA key must be P-256")
		}
		digest := sha256.Sum256(msg)
		return a.key.Sign(rand.Reader, digest[:], crypto.SHA256)
	default:
		return nil, fmt.Errorf("a key of type %T cannot sign metadata", public)
	}
}
