package members

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBinaryIsCompressedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gzipped
		path := filepath.Join(t.TempDir(), "redflag-linux-arm64")
		get := func(want string) []byte {
			f, err := os.Open(path)
			require.NoError(t, err)
			defer f.Close()
			b, err := g.of(f)
			require.NoError(t, err)
			r, err := gzip.NewReader(bytes.NewReader(b))
			require.NoError(t, err)
			got, err := io.ReadAll(r)
			require.NoError(t, err)
			require.Equal(t, want, string(got))
			return b
		}
		require.NoError(t, os.WriteFile(path, []byte("first"), 0o600))
		first := get("first")
		require.Same(t, &first[0], &get("first")[0])

		time.Sleep(gzipLife)
		synctest.Wait()
		require.Empty(t, g.files)
		require.Equal(t, first, get("first"), "a download can be resumed")

		require.NoError(t, os.WriteFile(path, []byte("replaced"), 0o600))
		get("replaced")
	})
}
