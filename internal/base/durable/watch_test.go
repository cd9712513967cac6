package durable_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/durable"
)

func TestWatchedFileReturnsNothingThatWasWrittenSince(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte("signed bytes"), 0o600))
	require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)))
	f, err := os.Open(path)
	require.NoError(t, err)
	r := durable.Watch(f)
	defer r.Close()
	_, err = io.ReadFull(r, make([]byte, 6))
	require.NoError(t, err)

	require.NoError(t, os.WriteFile(path, []byte("local secret"), 0o600))
	rest, err := io.ReadAll(r)
	require.ErrorIs(t, err, durable.ErrChanged)
	require.Empty(t, rest)
}
