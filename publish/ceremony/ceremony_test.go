package ceremony_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
	"redflag/node/nodetest"
	"redflag/publish"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

// trusted creates the root of trust of a cluster, with keys in a new directory.
func trusted(t *testing.T, n *nodetest.Node, plan signing.Plan) *ceremony.Keys {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	repo, err := publish.InitTrust(t.Context(), n.Operator, dir, plan, signing.Options{})
	require.NoError(t, err)
	return &ceremony.Keys{Client: n.Operator, Repo: repo, Dir: dir}
}

// versions returns the versions of the signed metadata in the cluster.
func versions(t *testing.T, n *nodetest.Node) map[string]int64 {
	t.Helper()
	var status api.TrustStatus
	require.NoError(t, n.Operator.Do(t.Context(), http.MethodGet, "/v1/trust", nil, &status))
	return status.Versions
}

// Each change of keys reaches the cluster, or waits for the signatures that it lacks.
func TestChangesOfKeys(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t)
	k := trusted(t, n, signing.Plan{})
	for _, role := range []string{"root", trust.RoleTargets, ceremony.RoleOnline} {
		before := versions(t, n)["root"]
		r, err := k.Rotate(t.Context(), role)
		require.NoError(t, err, role)
		require.True(t, r.Sent, role)
		require.Equal(t, before+1, versions(t, n)["root"], role)
	}
	r, err := k.Renew(t.Context(), trust.RoleTargets)
	require.NoError(t, err)
	require.True(t, r.Sent)
	_, err = k.Revoke(t.Context(), "nobody", trust.RoleTargets, 0)
	require.Error(t, err)

	alice := filepath.Join(t.TempDir(), "alice")
	key, err := signing.NewKey(alice, "alice", signing.Options{})
	require.NoError(t, err)
	r, err = k.Add(t.Context(), trust.RoleTargets, key.Public, 2)
	require.NoError(t, err)
	require.False(t, r.Sent, "alice must sign the targets too")
	require.False(t, r.Complete())
	staged, err := signing.ReadStaged(r.Dir)
	require.NoError(t, err)
	_, err = k.Push(t.Context(), staged, r.Dir)
	require.Equal(t, api.CodeConflict, api.CodeOf(err))

	other := filepath.Join(r.Dir, "notes.txt")
	require.NoError(t, os.WriteFile(other, nil, 0o600))
	r, err = k.Renew(t.Context(), trust.RoleTargets)
	require.NoError(t, err)
	require.True(t, r.Sent)
	require.FileExists(t, other, "a push removes only what it has sent")
	aside, err := signing.ReadStaged(r.SetAside)
	require.NoError(t, err)
	require.Equal(t, staged, aside, "the change that waited for alice")
}

// The ceremony for a stolen node replaces every key that the node could decrypt. If it is
// interrupted after signing but before sending to the cluster, a second run continues from there.
func TestStolenNode(t *testing.T) {
	t.Parallel()
	tier.CI(t, "replaces the CA of two nodes")
	n := nodetest.Start(t)
	n.Join("n2", "eu")
	k := trusted(t, n, signing.Plan{})

	cut := &cutting{path: "/v1/trust"}
	client := &api.Client{Servers: n.Operator.Servers, Key: n.Operator.Key, Bearer: n.Operator.Bearer, HTTP: &http.Client{Transport: cut}}
	var left []string
	s := &ceremony.Stolen{
		Client: client, Node: "n2", Keys: ceremony.Keys{Dir: k.Dir},
		OpenKeys:        func() (*signing.Repository, error) { return signing.Open(k.Dir, signing.Options{}) },
		RenewCredential: func([]byte) error { return nil },
		Tell: func(step ceremony.Step) {
			if step.Left != "" {
				left = append(left, step.Left)
			}
		},
		Wait: func([]string) {},
	}
	_, err := s.Run(t.Context())
	require.Error(t, err, "the connection was cut")
	staged, err := signing.ReadStaged(signing.StagedDir(k.Dir))
	require.NoError(t, err)
	require.False(t, staged.Empty())

	cut.path = ""
	theft, err := s.Run(t.Context())
	require.NoError(t, err)
	require.Empty(t, theft.Left)
	require.Empty(t, left)
	require.EqualValues(t, 2, versions(t, n)["root"])
}

// cutting fails requests that change a path.
type cutting struct{ path string }

func (c *cutting) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == c.path && r.Method == http.MethodPut {
		return nil, http.ErrServerClosed
	}
	return http.DefaultTransport.RoundTrip(r)
}

// The holders of the root keys create an admin. A request that the cluster does not accept yet
// waits in its file for the next signer.
func TestRecoveredAdmin(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t)
	k := trusted(t, n, signing.Plan{Root: signing.Quorum{Keys: 2, Threshold: 2}})
	other := filepath.Join(t.TempDir(), "other")
	require.NoError(t, os.CopyFS(other, os.DirFS(k.Dir)))
	require.NoError(t, os.Remove(filepath.Join(k.Dir, "keys", "root-2.pem")))
	require.NoError(t, os.Remove(filepath.Join(other, "keys", "root-1.pem")))
	open := func(dir string) *signing.Repository {
		repo, err := signing.Open(dir, signing.Options{})
		require.NoError(t, err)
		return repo
	}
	key := api.NewOperatorKey(n.Operator.Key.Cluster, "rita")
	req, err := open(k.Dir).NewRecovery("rita", key.Public(), time.Now())
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "rita.request")
	stranger := &api.Client{Servers: n.Operator.Servers, HTTP: http.DefaultClient}
	_, err = ceremony.SendRecovery(t.Context(), stranger, file, req)
	require.Error(t, err, "one of two keys has signed")
	op, err := ceremony.SignRecovery(t.Context(), stranger, open(other), file)
	require.NoError(t, err)
	require.Equal(t, api.OperatorAdmin, op.Role)
	require.NoFileExists(t, file)
	rita := &api.Client{Servers: n.Operator.Servers, HTTP: http.DefaultClient, Key: &key}
	require.NoError(t, rita.Do(t.Context(), http.MethodGet, "/v1/operators", nil, nil))
}
