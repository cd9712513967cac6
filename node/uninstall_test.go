package node

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/publish"
	"redflag/publish/ceremony"
	"redflag/trust/signing" //nolint:depguard // the test plays the operator
)

func TestRollbackRunsNoUninstallerUnasked(t *testing.T) {
	t.Parallel()
	r := start(t)
	dir, file := filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "setup.exe")
	keys, err := publish.InitTrust(t.Context(), r.operator, dir, signing.Plan{}, signing.Options{})
	require.NoError(t, err)
	for _, version := range []string{"1", "2"} {
		require.NoError(t, os.WriteFile(file, []byte("MZ"+version), 0o600))
		_, err = (&publish.Publisher{Client: r.operator, Keys: keys}).File(t.Context(), file, "app", version, &api.Install{Type: api.InstallEXE, Product: "Till"})
		require.NoError(t, err)
	}
	till, all := r.member("till"), api.Selector{All: true}
	r.member("office")
	_, err = r.operator.CreateRollout(t.Context(), api.CreateRolloutRequest{ID: "next", Kind: api.KindInstall, Artifact: "app", Version: "2", Selector: all})
	require.NoError(t, err)
	till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.Current, Installed: []api.Installed{{Name: "app", Version: "2", Previous: "1"}}})

	rollBack := func(uninstall bool) error {
		return r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/next/rollback", api.RollbackRequest{ID: "back", Uninstall: uninstall}, nil)
	}
	err = rollBack(false)
	require.Equal(t, api.ReasonUninstalls, api.ReasonOf(err))
	require.ErrorContains(t, err, "on 1 machine (till)")
	var next api.Rollout
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/rollouts/next", nil, &next))
	require.Equal(t, api.RolloutRunning, next.State, "the question aborts nothing")

	_, err = r.operator.CreateRollout(t.Context(), api.CreateRolloutRequest{ID: "other", Kind: api.KindRollback, Artifact: "app", Selector: all})
	require.ErrorContains(t, err, "would run the uninstaller")

	_, err = (&ceremony.Keys{Client: r.operator, Repo: keys, Dir: dir}).Withdraw(t.Context(), "app", []string{"2"})
	require.NoError(t, err)
	require.Equal(t, api.ReasonUninstalls, api.ReasonOf(rollBack(false)), "a withdrawn version")
	require.NoError(t, rollBack(true))
}
