package harness

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Edition returns size bytes of a real program, into which a version is inserted near the start. Two editions
// differ little, but in nearly every byte once they are compressed, to about a third.
func Edition(t *testing.T, version string, size int) []byte {
	t.Helper()
	self, err := os.ReadFile(Binary(t))
	require.NoError(t, err)
	program := self[len(self)/8:][:size]
	return slices.Concat(program[:1000], []byte(version+version), program[1000:])
}

// Tar returns an archive with the file bin/program.
func Tar(t *testing.T, program []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(t, w.WriteHeader(&tar.Header{Name: "bin/program", Mode: 0o755, Size: int64(len(program))}))
	_, err := w.Write(program)
	require.NoError(t, errors.Join(err, w.Close()))
	return b.Bytes()
}

// Gzip compresses content.
func Gzip(t *testing.T, content []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(content)
	require.NoError(t, errors.Join(err, w.Close()))
	return b.Bytes()
}
