package signing

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
	"redflag/trust/signing"
	"redflag/trust/trusttest"
)

// fails returns what a command prints that must fail.
func fails(m *harness.Mesh, args ...string) string {
	m.T.Helper()
	out, errOut, err := m.Try(args...)
	require.Error(m.T, err, "%s: %s", args, out)
	return errOut
}

func TestWithdraw(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	rollouts := map[string]string{}
	install := func(version string) {
		m.Publish(version, []byte(version))
		rollouts[version] = m.RollOut("--version", version, "--to", "all").ID
		require.Equal(t, version, m.Installed("a1"))
	}
	install("1")
	install("2")
	var bad api.Artifact
	m.RunJSON(&bad, "artifacts", "show", "app", "2")
	require.DirExists(t, m.Path("n1", "swarm", bad.InfoHash))
	m.Run("operator", "create", "maria", "--role", "operator", "--out", m.Path("maria.json"))
	for range 2 {
		require.Contains(t, m.Run("artifacts", "withdraw", "app", "2", "--credential", m.Path("maria.json")), "withdrew app 2")
	}
	require.Contains(t, fails(m, "artifacts", "withdraw", "app", "1", "7"), "app 7 is not published")
	require.NotRegexp(t, `app +2 `, m.Run("artifacts")+m.Run("desired"))
	require.Contains(t, fails(m, "rollout", "create", "app@2", "--to", "all"), "app 2 was withdrawn")
	require.Contains(t, fails(m, "publish", m.Path("app.bin"), "--name", "app", "--version", "2"), "its name stays used")
	m.Eventually("the node deletes the payload", func() bool { _, err := os.Stat(m.Path("n1", "swarm", bad.InfoHash)); return err != nil })

	t.Log("a new machine gets the version before, and the others can still roll back")
	m.Agent("a2", "eu", n1)
	m.Eventually("a2 has version 1", func() bool { return m.Has("a2", "1") })
	require.Equal(t, "2", m.Installed("a1"))
	m.Finish("rollout", "rollback", rollouts["2"])
	require.Equal(t, "1", m.Installed("a1"))

	t.Log("a rollback passes over a kept version that is withdrawn")
	install("3")
	install("4")
	m.Run("artifacts", "withdraw", "app", "3")
	m.Finish("rollout", "rollback", rollouts["4"])
	require.Equal(t, []string{"1", "1"}, []string{m.Installed("a1"), m.Installed("a2")})

	t.Log("the bytes of a withdrawn version can have a new name, and two keys can have to sign")
	m.Publish("5", []byte("2"))
	m.Run("keys", "add", "targets", "--name", "second", "--threshold", "2")
	m.Sh("cd " + m.Dir + "; cp -r keys bob; rm keys/keys/second.* bob/keys/targets.*")
	require.Contains(t, fails(m, "artifacts", "withdraw", "app", "4"), "more signatures are needed")
	out, errOut, err := m.Try("keys", "sign", "--keys", m.Path("bob"), "--staged", m.Path("keys", "staged"), "--yes")
	require.NoError(t, err)
	require.Contains(t, out+errOut, "is withdrawn for good: app/4")
	m.Run("keys", "push")
	require.Contains(t, fails(m, "rollout", "create", "app@4", "--to", "all"), "app 4 was withdrawn")
	m.RollOut("--version", "5", "--to", "all")
	require.Equal(t, "2", m.Installed("a1"))
}

// TestFullMetadata fills targets until it is nearly full. Publishing still works, and withdrawing makes room.
func TestFullMetadata(t *testing.T) {
	tier.Release(t, "signs a megabyte several times")
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	repo, err := signing.Open(m.Path("keys"), signing.Options{})
	require.NoError(t, err)
	var targets []trust.Target
	withdraw := []string{"artifacts", "withdraw", "old"}
	for i := range 266 {
		target := trusttest.Target("old", fmt.Sprint(i+1), "old", []byte("old"), strings.Repeat("0", 40), 1<<18)
		target.Custom.Install = &api.Install{Params: map[string]string{"TEXT": strings.Repeat("x", 4070)}}
		targets, withdraw = append(targets, target), append(withdraw, target.Custom.Version)
	}
	put := func(targets []trust.Target) error {
		file, err := repo.AddTargets(trust.RoleTargets, nil, targets, time.Now())
		require.NoError(t, err)
		return admin(m).Do(t.Context(), http.MethodPut, "/v1/trust", api.TrustUpdate{Targets: file}, nil)
	}
	require.Equal(t, api.CodeTooLarge, api.CodeOf(put(targets)), "a tenth more does not fit into the log")
	require.NoError(t, put(targets[:240]))

	const full = "% full"
	const warning = "the signed targets metadata is 99 " + full
	require.NoError(t, os.WriteFile(m.Path("app.bin"), []byte("app"), 0o600))
	_, errOut, err := m.Try("publish", m.Path("app.bin"), "--name", "app", "--version", "1")
	require.NoError(t, err, errOut)
	require.Contains(t, errOut, warning)
	health, _, _ := m.Try("health")
	require.Contains(t, health, warning)
	m.Run(withdraw[:100]...)
	health, _, _ = m.Try("health")
	require.NotContains(t, health, full)
}
