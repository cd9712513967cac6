package snapshots

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/node/identity"
)

// Each source of the addresses gives way to a better one.
func TestFormerAddresses(t *testing.T) {
	r := &Restoring{dataDir: t.TempDir(), unpacked: t.TempDir()}
	write := func(dir, name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	require.Equal(t, identity.Runtime{Mesh: "state:1"}, r.formerAddresses("state:1"))
	write(r.unpacked, "operator.json", `{"servers": ["https://state:2"]}`)
	require.Equal(t, identity.Runtime{Mesh: "state:1", API: "https://state:2"}, r.formerAddresses("state:1"))
	write(r.unpacked, runtimeName, `{"mesh": "backup:1"}`)
	require.Equal(t, "backup:1", r.formerAddresses("state:1").Mesh)
	write(r.dataDir, runtimeName, `{"mesh": "host:1"}`)
	require.Equal(t, "host:1", r.formerAddresses("state:1").Mesh)

	require.Equal(t, "old:1", meshAddr("old:1", ""))
	require.Equal(t, "new:2", meshAddr("old:1", "new:2"))
	require.Equal(t, "new:1", meshAddr("old:1", "new"))
}
