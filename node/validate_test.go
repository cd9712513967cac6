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

func TestAdvertisedNameMustResolve(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]bool{"127.0.0.1:7420": true, "127.0.0.1:74200": false, "no..name:7420": false} {
		require.Equal(t, want, validateName(t.Context(), addr).Status == api.StatusOK, addr)
	}
}
