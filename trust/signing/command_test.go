//go:build unix

package signing

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// opensslKey returns a new key, and a command that signs with it.
func opensslKey(t *testing.T) (crypto.PublicKey, []string) {
	t.Helper()
	tier.Programs(t, "openssl")
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "a key.pem")
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: pemPrivate, Bytes: der}), 0o600))
	return key.Public(), []string{"openssl", "pkeyutl", "-sign", "-inkey", file}
}

func TestCommandKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	public, argv := opensslKey(t)
	_, other := opensslKey(t)
	for want, wrong := range map[string][]string{
		"is no signature of that key": other,
		"has not signed: exit status": {"sh", "-c", "exit 3", "PIN-1234"},
		"executable file not found":   {"no-such-signer"},
		"what head has printed":       {"head", "-c", "10000000", "/dev/zero"},
		"is empty":                    nil,
	} {
		_, err := NewCommandKey(dir, "token", public, wrong)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "PIN-1234")
	}
	_, err := NewCommandKey(dir, "token", make(ed25519.PublicKey, ed25519.PublicKeySize), argv)
	require.ErrorContains(t, err, "P-256")

	key, err := NewCommandKey(dir, "token", public, argv)
	require.NoError(t, err)
	_, err = NewKey(dir, "token", Options{})
	require.ErrorIs(t, err, ErrKeysExist)
	ring := newKeyring(dir, Options{Passphrase: func() (string, error) { panic("a command needs no passphrase") }})
	signers, err := ring.signers([]string{key.ID})
	require.NoError(t, err)
	_, err = signers[0].Sign(rand.Reader, make([]byte, 32), crypto.SHA256)
	require.NoError(t, err)

	require.NoError(t, os.Chmod(ring.path("token", commandExt), 0o666))
	_, err = ring.signers([]string{key.ID})
	require.ErrorContains(t, err, "other users can change the command")
}

func FuzzParseCommand(f *testing.F) {
	f.Add([]byte(`["pkcs11-tool", "--sign"]`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if argv, ok := parseCommand(text); ok {
			require.NotEmpty(t, argv)
		}
	})
}
