package identity

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust/pki"
)

// A node keeps the previous sealing key until it has stored everything with the new one. A
// stop at any point leaves it with the key that the cluster uses.
func TestSealingKeys(t *testing.T) {
	dir := t.TempDir()
	first, second, failed := pki.GenerateSealingKey(), pki.GenerateSealingKey(), pki.GenerateSealingKey()
	require.NoError(t, durable.WriteFile(filepath.Join(dir, currentSealingKey), first, 0o600))
	load := func() *SealingKeys {
		s, err := LoadSealingKeys(dir)
		require.NoError(t, err)
		return s
	}
	s := load()
	_, err := s.Key(SealingKeyID(second))
	require.Equal(t, api.CodeUnavailable, api.CodeOf(err))
	require.NoError(t, s.Add(failed))
	require.NoError(t, s.Add(second))
	old, err := s.Sealer("")
	require.NoError(t, err)
	sealed, err := old.Seal([]byte("secret"), "test")
	require.NoError(t, err)

	s = load()
	for id, want := range map[string][]byte{"": first, SealingKeyID(first): first, SealingKeyID(second): second} {
		key, err := s.Key(id)
		require.NoError(t, err)
		require.Equal(t, want, key)
	}
	require.NoError(t, s.Use(""))
	plain, err := s.Open(sealed, "test")
	require.NoError(t, err)
	require.Equal(t, "secret", string(plain))

	require.NoError(t, s.Use(SealingKeyID(second)))
	for _, s := range []*SealingKeys{s, load()} {
		key, err := s.Key(SealingKeyID(second))
		require.NoError(t, err)
		require.Equal(t, second, key)
		_, err = s.Open(sealed, "test")
		require.ErrorIs(t, err, pki.ErrUnseal, "the previous key is gone")
		require.Error(t, s.Use(SealingKeyID(failed)))
	}
}
