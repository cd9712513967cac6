package enrol

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func archiveOf(tb testing.TB, binary string) []byte {
	tb.Helper()
	var b bytes.Buffer
	packed := gzip.NewWriter(&b)
	archive := tar.NewWriter(packed)
	require.NoError(tb, archive.AddFS(fstest.MapFS{"redflag-1/CHANGELOG.md": {}, "redflag-1/bin/redflag": {Data: []byte(binary)}}))
	require.NoError(tb, archive.Close())
	require.NoError(tb, packed.Close())
	return b.Bytes()
}

func sumOf(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

func TestReleaseHasEachArchitectureOfOneVersion(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string][]byte{
		"1_linux_arm": archiveOf(t, "a"), "1_linux_arm64": archiveOf(t, "b"), "2_linux_amd64": archiveOf(t, "c")[:40],
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "redflag_"+name+".tar.gz"), content, 0o600))
	}
	got, err := ReadRelease(dir, "1")
	require.NoError(t, err)
	require.Equal(t, Release{"arm": sumOf("a"), "arm64": sumOf("b")}, got)
	_, err = ReadRelease(dir, "2")
	require.ErrorContains(t, err, "read the binary in")
	_, err = ReadRelease(dir, "3")
	require.ErrorContains(t, err, "no archive of this version")
}

func FuzzArchive(f *testing.F) {
	f.Add(archiveOf(f, "binary"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if sum, err := hashInArchive(bytes.NewReader(b)); err == nil {
			require.Len(t, sum, sha256.Size)
		}
	})
}
