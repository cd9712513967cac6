package tufsign

import (
	"bytes"
	"crypto"
	"fmt"
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// Add adds signatures to m and returns the encoded file. It replaces an existing
// signature of the same key, which may belong to other content.
func Add[T metadata.Roles](m *metadata.Metadata[T], signers ...crypto.Signer) ([]byte, error) {
	for _, s := range signers {
		id, err := KeyID(s.Public())
		if err != nil {
			return nil, err
		}
		m.Signatures = slices.DeleteFunc(m.Signatures, func(have metadata.Signature) bool { return have.KeyID == id })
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

// Message signs bytes that are not TUF metadata, as metadata would be signed.
func Message(key crypto.Signer, message []byte) ([]byte, error) {
	return adapter{key}.SignMessage(bytes.NewReader(message))
}

// KeyID returns the TUF key id of a public key.
func KeyID(public crypto.PublicKey) (string, error) {
	key, err := metadata.KeyFromPublicKey(public)
	if err != nil {
		return "", fmt.Errorf("name key: %w", err)
	}
	id, err := key.ID()
	if err != nil {
		return "", fmt.Errorf("name key: %w", err)
	}
	return id, nil
}
