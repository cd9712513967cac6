package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const pastedFile = `{"servers":["https://rfc1.example.org:7421"],"key":"rfk.rf-test.founder.SECRET"}`

func TestPastedCredential(t *testing.T) {
	want, err := parsePasted([]byte("\ufeff" + pastedFile))
	require.NoError(t, err)
	line, err := CredentialLine(want)
	require.NoError(t, err)
	for _, input := range []string{line, "\ufeff" + line + "\r\n", "Paste this:\n  '" + line + "'\nConnection closed.\n"} {
		got, err := parsePasted([]byte(input))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for n := range len(line) {
		_, err := parsePasted([]byte(line[:n]))
		require.Error(t, err, "cut at %d", n)
	}
}

func FuzzPastedCredential(f *testing.F) {
	f.Add([]byte(pastedFile))
	f.Add([]byte("rfc1.eJyrrgUAAXUA-Q"))
	f.Fuzz(func(t *testing.T, input []byte) {
		if cred, err := parsePasted(input); err == nil {
			require.NotNil(t, cred.Key)
			require.NotEmpty(t, cred.Servers)
		}
	})
}
