package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"net/http"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testissuer"
)

func TestWitnessThatCannotFetchIsNamed(t *testing.T) {
	t.Parallel()
	c := start(t).letIn("n1")
	var warnings string
	c.operator.OnWarning = func(text string) { warnings += text }
	c.provider.SingleWitness = true
	c.provider.Issuer += "/gone"
	require.NoError(t, c.put(c.operator))
	require.Contains(t, warnings, "the witness n1 cannot fetch")
	c.says("certificates", api.StatusWarn, "provider company")

	c.issuer.Rotate()
	_, err := c.trySignIn(c.ticket("anna", testissuer.Claims{"iss": c.provider.Issuer}))
	require.Error(t, err)
	c.says("certificates", api.StatusCritical, "provider company")
}

func TestNewKeyWithTheOldID(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	c.issuer.Use(c.provider.Keys[0].ID, jose.ES256, key)
	_, err = c.trySignIn(c.ticket("anna"))
	require.Error(t, err)
	c.says("certificates", api.StatusCritical, "too few witnesses")

	c.provider.Witnesses = []string{"n1"}
	c.provider.SingleWitness = true
	require.NoError(t, c.put(c.operator))
	c.signIn(c.ticket("anna"))
	problem, _ := c.node.signIn.Problem()
	require.Empty(t, problem)
}

func TestProviderForViewersAlone(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	c.provider.Name = "viewers"
	c.provider.ClientID = ""
	require.NoError(t, c.put(c.operator))
	viewer := c.signIn(c.ticket("anna", testissuer.Claims{"aud": "page"}))
	session, _ := c.node.replica.State().Operator(viewer.Key.Operator)
	require.Equal(t, api.OperatorViewer, session.Role)
	_, err := c.trySignIn(c.ticket("anna", testissuer.Claims{"aud": ""}))
	require.ErrorContains(t, err, "is for the client")
	c.provider.ViewerClientID = "cli"
	require.ErrorContains(t, c.put(c.operator), "for the other purpose")
}

func TestClusterCAIsNoIssuerCA(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	cluster, _ := c.node.replica.State().Cluster()
	c.provider.IssuerCA = string(cluster.Authorities)
	require.ErrorContains(t, c.put(c.operator), "the cluster's own CA")
}

func TestRevokedRunStaysOut(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	run := func(attempt string) ticket {
		return c.ticket("job", testissuer.Claims{"run_id": "7", "run_attempt": attempt, "iat": time.Now().Add(time.Minute).Unix()})
	}
	c.signIn(run("1"))
	require.NoError(t, c.operator.Do(t.Context(), http.MethodDelete, "/v1/operators/job", nil, nil))
	c.signIn(run("2"))
	_, err := c.trySignIn(run("1"))
	require.ErrorContains(t, err, "revoked during this run")
}

func TestRefusalShowsAllClaims(t *testing.T) {
	t.Parallel()
	c := start(t).letIn()
	_, err := c.trySignIn(c.ticket("bo", testissuer.Claims{"groups": nil, "memberOf": "it", "roles": map[string]int{"admin": 1}}))
	for _, want := range []string{"groups=(missing)", "memberOf=it", `roles={"admin":1}`} {
		require.ErrorContains(t, err, want)
	}
}
