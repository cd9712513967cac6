package durable_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/durable"
	"redflag/internal/base/durable/sqlite"
)

// A directory written by a newer version is refused and left unchanged. The error names the version that is needed.
func TestNewerFormatIsRefused(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, durable.CheckFormat(dir, "data directory", 1), "folders of the first versions have no number")
	require.NoError(t, durable.UseFormat(dir, "data directory", 1))
	b, err := os.ReadFile(filepath.Join(dir, "format.json"))
	require.NoError(t, err)
	require.JSONEq(t, `{"format": 1, "version": "dev"}`, string(b))
	require.NoError(t, durable.UseFormat(dir, "data directory", 2), "a newer version raises it")

	newer := []byte(`{"format": 3, "version": "7.0.0"}`)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "format.json"), newer, 0o600))
	err = durable.UseFormat(dir, "data directory", 2)
	require.ErrorContains(t, err, "has format 3")
	require.ErrorContains(t, err, "install version 7.0.0 or a later one")
	got, err := os.ReadFile(filepath.Join(dir, "format.json"))
	require.NoError(t, err)
	require.Equal(t, newer, got)
}

func TestNewerDatabaseIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.db")
	db, err := sqlite.Open(t.Context(), path, `CREATE TABLE IF NOT EXISTS x (y)`)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `PRAGMA user_version = 9`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	before, err := os.ReadFile(path)
	require.NoError(t, err)
	_, err = sqlite.Open(t.Context(), path, `CREATE TABLE IF NOT EXISTS z (y)`)
	require.ErrorContains(t, err, "has format 9")
	after, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, before, after)
}
