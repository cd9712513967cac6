package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// TestShortIDs: an argument or a flag can be the beginning of an ID, if only one object has
// it. What changes a machine needs the machine's whole name.
func TestShortIDs(t *testing.T) {
	lists := map[string][]map[string]string{
		"/v1/agents": {{"id": "kiosk-10"}, {"id": "kiosk-17"}, {"id": "till-1"}, {"id": "till-10"}},
		"/v1/rollouts": {
			{"id": "r-01K9AAAAAAAAAAAAAAAAAAAAAA"}, {"id": "r-01K9AAAAAAAAAAAAAAAAAAAAAA.1"}, {"id": "r-01K8BBBBBBBBBBBBBBBBBBBBBB"}, {"id": "r-canary"},
		},
	}
	server := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"items": lists[r.URL.Path]})
	}))
	defer server.Close()
	credential := filepath.Join(t.TempDir(), "operator.json")
	require.NoError(t, os.WriteFile(credential, []byte(`{"servers":["`+server.URL+`"],"token":"t"}`), 0o600))
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())

	for _, c := range []struct{ command, typed, want string }{
		{"rollout show", "r-01K9", "r-01K9AAAAAAAAAAAAAAAAAAAAAA"},
		{"rollout abort", "r-01k8", "r-01K8BBBBBBBBBBBBBBBBBBBBBB"},
		{"rollout show", "r-canary", "r-canary"},
		{"rollout show", "r-none", "r-none"},
		{"rollout show", "r-01K", ""},
		{"agents show", "kiosk-17", "kiosk-17"},
		{"agents show", "kiosk-1", ""},
		{"agents show", "till-1", "till-1"},
		{"agents show", "till", ""},
		{"agents revoke", "kiosk-1", "kiosk-1"},
		{"commands show", "r-01K8:kiosk-17", "r-01K8BBBBBBBBBBBBBBBBBBBBBB:kiosk-17"},
		{"commands cancel", "r-01K8:kiosk-1:2", "r-01K8BBBBBBBBBBBBBBBBBBBBBB:kiosk-1:2"},
	} {
		cmd, _, err := newRoot().Find(strings.Fields(c.command))
		require.NoError(t, err)
		require.NoError(t, cmd.ParseFlags([]string{"--credential", credential}))
		cmd.SetContext(t.Context())
		got, err := cli.WholeIDs(cmd, []string{c.typed}, cli.ArgumentsOf[c.command])
		if c.want == "" {
			require.Equal(t, cli.ExitUsage, cli.ExitCode(err), "%s %s: %v", c.command, c.typed, got)
			continue
		}
		require.NoError(t, err, "%s %s", c.command, c.typed)
		require.Equal(t, []string{c.want}, got, "%s %s", c.command, c.typed)
	}

	cmd, _, err := newRoot().Find([]string{"commands"})
	require.NoError(t, err)
	require.NoError(t, cmd.ParseFlags([]string{"--credential", credential, "--rollout", "r-01K8"}))
	cmd.SetContext(t.Context())
	_, err = cli.WholeIDs(cmd, nil, nil)
	require.NoError(t, err)
	require.Equal(t, "r-01K8BBBBBBBBBBBBBBBBBBBBBB", cmd.Flag("rollout").Value.String())
	require.Equal(t, cli.ExitConflict, cli.ExitCode((&api.CreateOperatorRequest{ID: api.Founder}).Validate()))
}
