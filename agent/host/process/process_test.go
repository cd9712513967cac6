package process

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTailHasTheLastStateOfAProgressLine(t *testing.T) {
	for written, want := range map[string]string{
		"(Reading database ... \r(Reading database ... 5%\r(Reading database ... 7 files.)\r\nUnpacking\r\n": "(Reading database ... 7 files.)\r\nUnpacking\r\n",
		"10%\r20%\r":     "20%\r",
		"failed\r    \n": "failed\r    \n",
		"a\n\nb":         "a\n\nb",
	} {
		var out Tail
		_, err := out.Write([]byte(written))
		require.NoError(t, err)
		require.Equal(t, want, out.String())
	}
}

func TestTailNeverBeginsInsideAURL(t *testing.T) {
	output := []byte("cannot get https://example.org/update?TOKEN (403)")
	for size := range len(output) {
		tail := Tail{Keep: 20}
		for part := range slices.Chunk(output, size+1) {
			_, _ = tail.Write(part)
			require.NotContains(t, tail.String(), "TOKEN")
		}
		require.Equal(t, " (403)", tail.String())
	}
}
