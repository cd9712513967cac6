package snapshots

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func archiveOf(tb testing.TB, h tar.Header) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(tb, w.WriteHeader(&h))
	_, err := w.Write(make([]byte, h.Size))
	require.NoError(tb, err)
	require.NoError(tb, w.Close())
	return b.Bytes()
}

var foreignEntries = []tar.Header{
	{Name: "../escaped"},
	{Name: "identity/../../escaped"},
	{Name: "/escaped"},
	{Name: "cluster/state"},
	{Name: "identity/key.pem", Typeflag: tar.TypeSymlink, Linkname: "../../escaped"},
}

func TestExtractRefusesForeignEntries(t *testing.T) {
	for _, h := range foreignEntries {
		dir := t.TempDir()
		require.ErrorContains(t, extract(bytes.NewReader(archiveOf(t, h)), into(filepath.Join(dir, "unpacked")), 1000), "does not write", h.Name)
		written, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, written, h.Name)
	}
}

func TestExtractNamesACut(t *testing.T) {
	archive := archiveOf(t, tar.Header{Name: "swarm/large", Size: 2000})
	require.ErrorContains(t, extract(bytes.NewReader(archive[:1000]), into(t.TempDir()), 1000), "cut short")
}

func FuzzExtract(f *testing.F) {
	f.Add(archiveOf(f, tar.Header{Name: "identity/key.pem", Size: 10}))
	for _, h := range foreignEntries {
		f.Add(archiveOf(f, h))
	}
	f.Fuzz(func(t *testing.T, archive []byte) {
		dir := t.TempDir()
		_ = extract(bytes.NewReader(archive), into(filepath.Join(dir, "unpacked")), 1000)
		require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				require.True(t, d.Type().IsRegular(), name)
				require.Regexp(t, "^unpacked/", name)
			}
			return err
		}))
	})
}
