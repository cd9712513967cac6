package rebuild_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

func zipped(tb testing.TB, method uint16, files ...[]byte) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i, content := range files {
		f, err := w.CreateHeader(&zip.FileHeader{Name: fmt.Sprint(i), Method: method})
		require.NoError(tb, err)
		_, err = f.Write(content)
		require.NoError(tb, err)
	}
	require.NoError(tb, w.Close())
	return b.Bytes()
}

func tarred(tb testing.TB, file []byte) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(tb, w.WriteHeader(&tar.Header{Name: "app.jar", Size: int64(len(file))}))
	_, err := w.Write(file)
	require.NoError(tb, err)
	require.NoError(tb, w.Close())
	return b.Bytes()
}

// installed returns the base of a machine that has these files.
func installed(files ...[]byte) rebuild.Base {
	return rebuild.Unpacked(func(add func(*io.SectionReader) error) error {
		for _, file := range files {
			if err := add(section(file)); err != nil {
				return err
			}
		}
		return nil
	})
}

// madeFrom makes a delta as a node does, and checks that it gives its result.
func madeFrom(t *testing.T, base rebuild.Base, result []byte, o rebuild.Options) (rebuild.Made, []byte) {
	t.Helper()
	dir := t.TempDir()
	o.Level = 3
	made, err := rebuild.Make(t.Context(), filepath.Join(dir, "delta"), base, section(result), o)
	require.NoError(t, err)
	d, err := os.ReadFile(filepath.Join(dir, "delta"))
	require.NoError(t, err)
	var got bytes.Buffer
	require.NoError(t, rebuild.Apply(t.Context(), &got, base, int64(len(result)), bytes.NewReader(d), filepath.Join(dir, "scratch")))
	require.True(t, bytes.Equal(result, got.Bytes()))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 1)
	return made, d
}

var today = rebuild.Options{Version: rebuild.Version}

func TestZipFilesGetSmallDeltas(t *testing.T) {
	old, fresh := versions(t, 200_000)
	for name, pack := range map[string]func(program []byte) []byte{
		"by Info-ZIP": func(program []byte) []byte { return piped(t, program, "zip", "-q") },
		"in a tar":    func(program []byte) []byte { return tarred(t, zipped(t, zip.Deflate, nil, program)) },
		"in a zip":    func(program []byte) []byte { return zipped(t, zip.Store, old[:999], zipped(t, zip.Deflate, program)) },
	} {
		base, result := pack(old), pack(fresh)
		d := made(t, base, result)
		require.Less(t, len(d), len(result)/8, name)
		got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), base, len(result), d)
		require.NoError(t, err, name)
		require.True(t, bytes.Equal(result, got), name)
	}
}

func TestJarInAPackage(t *testing.T) {
	old, fresh := versions(t, 200_000)
	base, result := installed(zipped(t, zip.Deflate, old)), piped(t, tarred(t, zipped(t, zip.Deflate, fresh)), "xz", "-T2")
	made, d := madeFrom(t, base, result, today)
	require.Less(t, len(d), len(result)/8)
	require.Equal(t, rebuild.VersionProbes, made.Version)

	made, d = madeFrom(t, base, result, rebuild.Options{})
	require.Equal(t, []any{1, "RFR1"}, []any{made.Version, string(d[:4])}, "without a Version")
	made, d = madeFrom(t, base, piped(t, tarred(t, fresh), "xz", "-T2"), today)
	require.Equal(t, []any{1, "RFR1"}, []any{made.Version, string(d[:4])}, "without a jar, all agents can apply it")
}

// Such a jar does not fit into the memory that an archive's files may take.
func TestLargeJar(t *testing.T) {
	tier.Computes(t)
	old, fresh := versions(t, 200_000)
	pack := func(program []byte) []byte {
		return tarred(t, slices.Concat(zipped(t, zip.Deflate, program), make([]byte, 16<<20)))
	}
	_, d := madeFrom(t, rebuild.File(section(pack(old))), pack(fresh), today)
	require.Less(t, len(d), 10_000)
}

func TestDeltaOfAPayloadOpensItsZipFiles(t *testing.T) {
	old, fresh := versions(t, 100_000)
	dir := t.TempDir()
	for name, program := range map[string][]byte{"base": old, "result": fresh} {
		file := piped(t, tarred(t, slices.Concat(zipped(t, zip.Deflate, program[:9000]), program)), "xz", "-T1")
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), file, 0o600))
	}
	path := filepath.Join(dir, "delta")
	require.NoError(t, rebuild.MakeFiles(t.Context(), path, filepath.Join(dir, "base"), filepath.Join(dir, "result"), 3))
	d, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "RFR2", string(d[:4]))
}
