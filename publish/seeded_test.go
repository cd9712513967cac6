package publish

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// farNode answers requests for the health of a cluster with one node, without a network.
type farNode func() api.Health

func (f farNode) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode([]api.Health{f()})
	return w.Result(), err
}

// The node needs 30 seconds for the payload, and falls silent after 10.
func TestWaitSeededOutlastsAMissedAnswer(t *testing.T) {
	for silence, want := range map[time.Duration][]string{time.Second: nil, time.Hour: {"ap1"}} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			client := &api.Client{Servers: []string{"http://127.0.0.1:7421"}, HTTP: &http.Client{Transport: farNode(func() api.Health {
				switch at := time.Since(start); {
				case at > 10*time.Second && at < 10*time.Second+silence:
					return api.Health{Node: "ap1"}
				case at < 30*time.Second:
					return api.Health{Node: "ap1", StartedAt: start}
				}
				return api.Health{Node: "ap1", StartedAt: start, Seeding: []string{"hash"}}
			})}}
			missing, err := WaitSeeded(t.Context(), client, api.Artifact{InfoHash: "hash"}, nil)
			require.NoError(t, err)
			require.Equal(t, want, missing)
			require.Less(t, time.Since(start), seedPatience)
		})
	}
}
