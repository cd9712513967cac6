package node

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/node/identity"
	"redflag/trust/pki"
)

var nodeToken = api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)}

// refusal returns the error with which a node does not start.
func refusal(t *testing.T, cfg Config) error {
	t.Helper()
	n, err := New(cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Patience)
	defer cancel()
	return n.Run(ctx)
}

func TestMemberThatIsToldOfAnotherCluster(t *testing.T) {
	t.Parallel()
	other := start(t)
	home := startWith(t, patient)
	theirs := registrationToken(other.token(nodeToken))
	ours := registrationToken(home.token(nodeToken))
	member := home.join("n2", nonVoter)
	alone := start(t)
	member.stop()
	alone.stop()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // it never answers a handshake
	require.NoError(t, err)
	defer silent.Close()
	closed := testport.Addr(t)

	for name, c := range map[string]struct {
		node        *running
		join, token string
		want        api.Status
	}{
		"its own cluster":                  {member, home.mesh, ours, api.StatusOK},
		"a closed port":                    {alone, closed, "", api.StatusOK},
		"a silent port":                    {alone, silent.Addr().String(), "", api.StatusOK},
		"an unknown CA, perhaps a former":  {member, home.mesh, theirs, api.StatusOK},
		"a stranger at a known address":    {member, other.mesh, ours, api.StatusWarn},
		"the other cluster with its token": {member, other.mesh, theirs, api.StatusCritical},
		"a false start":                    {alone, other.mesh, "", api.StatusCritical},
	} {
		cfg := c.node.node.cfg
		cfg.Join = []string{c.join}
		cfg.JoinToken = c.token
		require.Equal(t, c.want, cfg.validateCluster(t.Context()).Status, name)
		switch c.want {
		case api.StatusCritical:
			require.Equal(t, api.CodeConflict, api.CodeOf(refusal(t, cfg)), name)
		case api.StatusWarn:
			run(t, cfg).stop()
		default:
		}
	}

	cfg := member.node.cfg
	cfg.JoinToken = theirs
	require.NotEmpty(t, cfg.validateCluster(t.Context()).Advice, "the operator learns that the token is ignored")
	run(t, cfg).stop()

	require.Eventually(t, func() bool {
		return home.operator.Do(t.Context(), http.MethodDelete, "/v1/nodes/n2", nil, nil) == nil
	}, testwait.Patience, 50*time.Millisecond)
	cfg.JoinToken = ours
	removed := cfg.validateCluster(t.Context())
	require.Equal(t, api.StatusCritical, removed.Status, "a removed node cannot use a token")
	require.Contains(t, removed.Advice, filepath.Base(cfg.DataDir))

	cfg.Join = []string{other.mesh}
	cfg.JoinToken = theirs
	require.NoError(t, os.Remove(filepath.Join(cfg.DataDir, "identity", pki.KeyFile)))
	require.Equal(t, api.CodeConflict, api.CodeOf(refusal(t, cfg)), "without its key, it still has the state of its cluster")
	require.Len(t, other.node.replica.State().Nodes(), 1)
}

func TestNodeThatNamesItselfCreatesNoCluster(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.MeshListen = testport.Addr(t)
	run(t, cfg).stop()
	cfg.Join = []string{cfg.MeshListen}
	run(t, cfg).stop()
	cfg.NonVoter = true
	require.Equal(t, api.CodeInvalid, api.CodeOf(refusal(t, cfg)), "the only node must vote")
	cfg.NonVoter = false
	cfg.DataDir = t.TempDir()
	require.Equal(t, api.CodeConflict, api.CodeOf(refusal(t, cfg)))
}

func TestJoiningNodeLearnsThatItsPortIsClosed(t *testing.T) {
	t.Parallel()
	first := startWith(t, patient)
	cfg := testConfig(t)
	cfg.ID = "n2"
	cfg.Join = []string{first.mesh}
	cfg.JoinToken = registrationToken(first.token(nodeToken))
	cfg.MeshAdvertise = testport.Addr(t)
	join := func() error {
		n, err := New(cfg)
		require.NoError(t, err)
		return n.Join(t.Context())
	}
	err := join()
	require.Equal(t, api.CodeUnavailable, api.CodeOf(err), "a running node tries again")
	_, port, _ := net.SplitHostPort(cfg.MeshAdvertise)
	require.ErrorContains(t, err, port+"/tcp")
	own := cfg.MeshAdvertise
	cfg.MeshAdvertise = first.mesh
	cfg.Join = []string{strings.Replace(first.mesh, "127.0.0.1", "localhost", 1)} // a node does not join its own address
	require.Equal(t, api.CodeUnavailable, api.CodeOf(join()), "that port is open, but another node's")
	require.Len(t, first.node.replica.State().Nodes(), 1)

	cfg.MeshAdvertise = own
	cfg.MeshListen = own
	require.NoError(t, join(), "the token has its seat")
}

func TestFollowerTakesAnotherRegion(t *testing.T) {
	t.Parallel()
	first := startWith(t, patient)
	second := first.join("n2", nonVoter)
	require.Eventually(t, func() bool {
		_, err := second.node.identity.Credentials().SavedIssuer()
		return err == nil
	}, testwait.Patience, 10*time.Millisecond)
	second.stop()
	cfg := second.node.cfg
	cfg.Region = identity.DefaultRegion
	require.Equal(t, api.CodeInvalid, api.CodeOf(refusal(t, cfg)), "the flag was forgotten")

	cfg.Region = "us"
	run(t, cfg)
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(first.node.nodes.All(), func(n api.Node) bool { return n.ID == "n2" && n.Region == "us" && n.Alive })
	}, testwait.Patience, 20*time.Millisecond)
	creds, err := pki.LoadCredentials(cfg.path("identity"))
	require.NoError(t, err)
	require.Equal(t, "us", creds.Identity().Region)
}
