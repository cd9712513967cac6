package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
)

// TestForcedRotationAsks: a forced stage excludes machines, so the command names them and
// changes nothing without a yes.
func TestForcedRotationAsks(t *testing.T) {
	advanced := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	require.Contains(t, out, "kiosk-1 kiosk-2")
	require.Contains(t, out, "without 2 nodes and agents")
	require.Zero(t, advanced)
	for i, args := range [][]string{{"--force"}, {"--force", "--yes"}, nil} {
		_, err = advance("yes\n", args...)
		require.NoError(t, err)
		require.Equal(t, i+1, advanced)
	}
}
