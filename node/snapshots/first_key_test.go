package snapshots

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/durable"
)

func TestOnlyAReplacedKeyIsRemoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "operator.json")
	key := api.NewOperatorKey("rf-1", api.Founder)
	other := api.NewOperatorKey("rf-1", api.Founder)
	require.NoError(t, durable.WriteJSON(path, map[string]any{"key": &key}))
	later := time.Now().Add(time.Hour)

	require.NoError(t, removeReplacedKey(path, "rf-1", key.Public(), later))
	require.NoError(t, removeReplacedKey(path, "rf-2", other.Public(), later))
	require.NoError(t, removeReplacedKey(path, "rf-1", other.Public(), time.Now().Add(-time.Hour)))
	require.FileExists(t, path)
	require.NoError(t, removeReplacedKey(path, "rf-1", other.Public(), later))
	require.NoFileExists(t, path)
}
