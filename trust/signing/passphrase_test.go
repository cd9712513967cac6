package signing

import (
	"bytes"
	"errors"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/stretchr/testify/require"
)

func TestPassphraseSavedOnWindows(t *testing.T) {
	ring := func(phrase string) *keyring { return &keyring{phrase: phrase, opts: Options{WorkFactor: 1}} }
	for _, saved := range []string{"\ufeffpw", "\xff\xfep\x00w\x00\r\x00\n\x00"} {
		sealed, err := ring(saved).seal([]byte("key"))
		require.NoError(t, err)
		_, err = ring("pw").open(sealed)
		require.NoError(t, err, "the passphrase as typed")

		raw, err := age.NewScryptRecipient(saved)
		require.NoError(t, err)
		raw.SetWorkFactor(1)
		var old bytes.Buffer
		text := armor.NewWriter(&old)
		w, err := age.Encrypt(text, raw)
		require.NoError(t, err)
		require.NoError(t, errors.Join(w.Close(), text.Close()))
		_, err = ring(saved).open(old.Bytes())
		require.NoError(t, err, "a key of 1fa3513")
	}
}

func TestWrongPassphraseIsAskedAgainTwice(t *testing.T) {
	sealed, err := (&keyring{phrase: "right", opts: Options{WorkFactor: 1}}).seal([]byte("key"))
	require.NoError(t, err)
	open := func(later ...string) error {
		again := func() (string, error) {
			next := later[0]
			later = later[1:]
			return next, nil
		}
		_, err := (&keyring{phrase: "wrong", opts: Options{Again: again}}).open(sealed)
		return err
	}
	require.NoError(t, open("", "right"))
	require.ErrorIs(t, open("wrong", "wrong", "right"), ErrPassphrase)
}
