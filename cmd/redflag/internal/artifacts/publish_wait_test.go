package artifacts

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// survivor answers for a cluster of a dead node and a living one, which has the file from a number of uploads on.
type survivor struct{ uploads, needed int }

func (s *survivor) RoundTrip(*http.Request) (*http.Response, error) {
	living := api.Health{Node: "n2", StartedAt: time.Now()}
	if s.uploads >= s.needed {
		living.Seeding = []string{"hash"}
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode([]api.Health{{Node: "n1"}, living})
	return w.Result(), err
}

func TestFileOfALostNodeIsUploadedAgain(t *testing.T) {
	for needed, want := range []api.Code{"", "", api.CodeUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			node := &survivor{needed: needed}
			client := &api.Client{Servers: []string{"http://127.0.0.1:7421"}, HTTP: &http.Client{Transport: node}}
			cmd := &cobra.Command{}
			cmd.SetContext(t.Context())
			cmd.SetErr(io.Discard)
			a := api.Artifact{InfoHash: "hash"}
			_, err := awaitNodes(cmd, client, a, func() (api.Artifact, error) {
				node.uploads++
				return a, nil
			})
			require.Equal(t, want, api.CodeOf(err))
			require.Equal(t, min(needed, 1), node.uploads)
		})
	}
}
