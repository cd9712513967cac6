package patches

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAnswersSayWhatTheyCouldNotSee(t *testing.T) {
	for totals, want := range map[string]string{
		`{"agents":3,"reported":3,"incomplete":{"not_scanned":2,"later":1}}`: "Incomplete for 1 machine: later.\nIncomplete for 2 machines: not scanned",
		`{"agents":3,"reported":3,"incomplete":{"cut":1}}`:                   "Incomplete for 1 machine: list truncated",
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, map[string]string{"/v1/packages": totals, "/v1/packages/agents": `{"items":[]}`, "/v1/images": `[]`}[r.URL.Path])
		}))
		t.Cleanup(node.Close)
		client := &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}
		for name, list := range map[string]func(*cobra.Command) error{
			"by package": func(cmd *cobra.Command) error { return listPackages(cmd, client, url.Values{}) },
			"by machine": func(cmd *cobra.Command) error { return listPackageAgents(cmd, client, url.Values{}) },
			"images":     func(cmd *cobra.Command) error { return listImages(cmd, client, []string{"nginx:1.27"}) },
		} {
			var out bytes.Buffer
			cmd := newInventoryCommand()
			cmd.SetContext(t.Context())
			cmd.SetOut(&out)
			require.NoError(t, list(cmd), name)
			require.Contains(t, out.String(), want, name)
		}
	}
}
