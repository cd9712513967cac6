package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// TestForcedRotationAsks: a forced stage excludes machines, so the command names them and
// changes nothing without a yes.
func TestForcedRotationAsks(t *testing.T) {
	advanced := 0
	srv := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			advanced++
		}
		_ = cli.PrintJSON(w, api.CAStatus{Stage: api.CASpread, Waiting: []string{"kiosk-1", "kiosk-2"}})
	}))
	defer srv.Close()
	credential := filepath.Join(t.TempDir(), "operator.json")
	require.NoError(t, cli.WriteCredential(credential, identity.Credential{Servers: []string{srv.URL}, Token: "secret"}))
	advance := func(answer string, flags ...string) (string, error) {
		cmd := newRoot()
		var out, errOut strings.Builder
		cmd.SetIn(strings.NewReader(answer))
		cmd.SetOut(&out)
		cmd.SetErr(&errOut)
		cmd.SetArgs(append([]string{"ca", "advance", "--credential", credential}, flags...))
		err := cmd.ExecuteContext(t.Context())
		return errOut.String(), err
	}
	out, err := advance("", "--force")
	require.ErrorContains(t, err, "nothing was changed")
	require.Contains(t, out, "kiosk-1, kiosk-2")
	require.Contains(t, out, "without 2 nodes and agents")
	require.Zero(t, advanced)
	for i, args := range [][]string{{"--force"}, {"--force", "--yes"}, nil} {
		_, err = advance("yes\n", args...)
		require.NoError(t, err)
		require.Equal(t, i+1, advanced)
	}
}

func TestCredentialThatHasMissedARotation(t *testing.T) {
	srv := httptest.NewServer(asNode(func(w http.ResponseWriter, _ *http.Request) { _ = cli.PrintJSON(w, api.CAStatus{}) }))
	defer srv.Close()
	authorityOf := func(cluster string) string {
		a, err := pki.NewAuthority(cluster, time.Now())
		require.NoError(t, err)
		return string(a.CertificatePEM())
	}
	credential, file := filepath.Join(t.TempDir(), "operator.json"), filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, cli.WriteCredential(credential, identity.Credential{Servers: []string{srv.URL}, Token: "secret", Authorities: authorityOf("ours")}))
	trust := func(authority string) error {
		require.NoError(t, os.WriteFile(file, []byte(authority), 0o600))
		cmd := newRoot()
		cmd.SetOut(io.Discard)
		cmd.SetArgs([]string{"ca", "status", "--credential", credential, "--ca", file})
		return cmd.ExecuteContext(t.Context())
	}
	require.ErrorContains(t, trust(authorityOf("theirs")), "is the CA of cluster theirs")
	next := authorityOf("ours")
	require.NoError(t, trust(next))
	got, err := cli.ReadCredential(credential)
	require.NoError(t, err)
	require.Equal(t, next, got.Authorities)
}
