package node

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/publish"
	"redflag/publish/ceremony"
	"redflag/trust/signing" //nolint:depguard // the test plays the operator
)

func TestIrreversibleVersionHasNoRollbackAndWaitsForACurrentAgent(t *testing.T) {
	t.Parallel()
	r := start(t)
	dir, file := filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "app")
	require.NoError(t, os.WriteFile(file, []byte("migrates data"), 0o600))
	keys, err := publish.InitTrust(t.Context(), r.operator, dir, signing.Plan{}, signing.Options{})
	require.NoError(t, err)
	_, err = (&publish.Publisher{Client: r.operator, Keys: keys}).File(t.Context(), file, "app", "2", &api.Install{Irreversible: true})
	require.NoError(t, err)
	till, all := r.member("till"), api.Selector{All: true}
	created, err := r.operator.CreateRollout(t.Context(), api.CreateRolloutRequest{ID: "next", Kind: api.KindInstall, Artifact: "app", Version: "2", Selector: all})
	require.NoError(t, err)
	require.True(t, created.NoRollback)

	const refusal = "app 2 is signed with --no-rollback"
	rollBack := func(to *api.Selector) error {
		return r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/next/rollback", api.RollbackRequest{ID: "back", Selector: to}, nil)
	}
	require.ErrorContains(t, rollBack(nil), refusal)
	require.ErrorContains(t, rollBack(&all), refusal)

	require.Empty(t, till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.Irreversible - 1}).Commands)
	require.Equal(t, waits.Unsupported, r.show("next:till").Wait.Code)
	require.Len(t, till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.Irreversible}).Commands, 1, "the refusals have aborted nothing")

	till.poll(api.PollRequest{Activity: api.ActivityIdle, Protocol: protocol.Irreversible, Installed: []api.Installed{{Name: "app", Version: "2"}}})
	_, err = r.operator.CreateRollout(t.Context(), api.CreateRolloutRequest{ID: "back", Kind: api.KindRollback, Artifact: "app", Selector: all})
	require.ErrorContains(t, err, refusal)

	_, err = (&ceremony.Keys{Client: r.operator, Repo: keys, Dir: dir}).Withdraw(t.Context(), "app", []string{"2"})
	require.NoError(t, err)
	require.ErrorContains(t, rollBack(nil), refusal, "machines keep a withdrawn version")
}
