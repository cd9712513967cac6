package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestEncodings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, e := range []encoding.Encoding{
		unicode.UTF8, unicode.UTF8BOM,
		unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		unicode.UTF16(unicode.BigEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	} {
		for _, end := range []string{"", "\n", "\r\n"} {
			saved, err := e.NewEncoder().String("grüne Tür" + end)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, []byte(saved), 0o600))
			b, err := Read(path, MaxSize)
			require.NoError(t, err)
			require.Equal(t, "grüne Tür"+end, string(b), e)
			require.Equal(t, "grüne Tür", Passphrase(strings.TrimRight(saved, "\r\n")), e)
		}
	}
	_, err := Read(path, 5)
	require.ErrorContains(t, err, "larger than 5 bytes")
	require.Equal(t, []string{"\x99\x00\xff"}, Passphrases("\x99\x00\xff"), "random bytes are a passphrase too")
	require.Equal(t, []string{"pw ", "pw"}, Passphrases("pw "))
}
