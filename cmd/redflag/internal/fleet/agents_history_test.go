package fleet

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestChangesInTheOperatorsZone(t *testing.T) {
	at := time.Date(2026, 10, 13, 23, 30, 0, 0, time.UTC)
	var out strings.Builder
	for _, c := range []api.MachineChange{
		{At: at, Command: "r2:a1", Kind: api.KindRollback, Artifact: "patches", Version: "the state before 2026.10", State: api.StateTimedOut},
		{At: at, Since: at.Add(-time.Hour), More: 2, Packages: []api.ChangedPackage{{Name: "vim", Arch: "amd64", From: "1", To: "2"}, {Name: "ed", From: "1"}}},
	} {
		printChange(&out, c, time.FixedZone("CEST", 2*60*60))
	}
	require.Equal(t, `  2026-10-14 01:30 CEST  rollback of patches to the state before 2026.10: timed out (r2:a1)
  2026-10-14 01:30 CEST  changed outside RedFlag, after 2026-10-14 00:30 CEST
      vim:amd64 1 -> 2
      ed 1 -> (removed)
      and 2 more
`, out.String())
}

func TestShowAgentWithAndWithoutHistory(t *testing.T) {
	for history, want := range map[string][2]string{
		"":   {"", ""}, // the node refuses
		"[]": {"no change is recorded", `"history": []`},
		`[{"at":"2026-10-13T23:30:00Z","command":"r1:a1","kind":"reboot","state":"succeeded"}]`: {"reboot: succeeded (r1:a1)", `"command": "r1:a1"`},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := history
			if r.URL.Path == "/v1/agents/a1" {
				body = `{"id":"a1"}`
			} else if history == "" {
				w.WriteHeader(http.StatusNotFound)
				body = `{"code":"not_found","message":"there is no agent a1"}`
			}
			_, _ = w.Write([]byte(body))
		}))
		t.Cleanup(node.Close)
		for i, asJSON := range []bool{false, true} {
			var out, warnings strings.Builder
			cmd := withHistory(&cobra.Command{})
			cmd.Flags().Bool("json", asJSON, "")
			cmd.SetContext(t.Context())
			cmd.SetOut(&out)
			cmd.SetErr(&warnings)
			require.NoError(t, showAgent(cmd, &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}, "a1"))
			require.Contains(t, out.String(), want[i])
			require.Equal(t, history != "", strings.Contains(out.String(), "history"))
			require.Equal(t, history == "", strings.Contains(warnings.String(), "the history is not known"))
		}
	}
}
