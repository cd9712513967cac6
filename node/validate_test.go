package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNodeWithATokenCreatesNoSecondCluster(t *testing.T) {
	t.Parallel()
	cfg := Config{DataDir: t.TempDir(), MeshListen: ":7420", JoinToken: "rf1.…"}
	require.Equal(t, api.StatusCritical, cfg.validateIdentity().Status)
	cfg.MeshListen = "127.0.0.1:7420"
	require.Equal(t, api.StatusOK, cfg.validateIdentity().Status, "a trial")
}
