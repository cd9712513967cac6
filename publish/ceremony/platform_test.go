package ceremony_test

import (
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/nodetest"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

func TestAgentBinaryIsSignedForItsPlatform(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t)
	keys := trusted(t, n, signing.Plan{})
	program, err := os.Executable()
	require.NoError(t, err)
	p := &publish.Publisher{Client: n.Operator, Keys: keys.Repo}
	_, err = p.File(t.Context(), program, "redflag", "2", &api.Install{Type: api.InstallSelf})
	require.NoError(t, err)
	_, err = p.File(t.Context(), "platform_test.go", "notes", "1", nil)
	require.NoError(t, err)

	signed, err := keys.Repo.Check(trust.RoleTargets, keys.Repo.Targets(), time.Now())
	require.NoError(t, err)
	platform := &api.TargetFor{OS: []string{runtime.GOOS}, Arch: []string{runtime.GOARCH}}
	require.Equal(t, platform, signed.Targets[api.TargetPath("redflag", "2")].Custom.For)
	require.Contains(t, signed.Targets, api.TargetPath("notes", "1"))
	require.Nil(t, signed.Targets[api.TargetPath("notes", "1")].Custom.For, "the publisher's next file is for all machines")
}
