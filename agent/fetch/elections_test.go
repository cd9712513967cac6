package fetch

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// rebuilder is a neighbour that is silent at first, and lends a file once it is done.
type rebuilder struct{ silentUntil, done time.Time }

func (n rebuilder) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-time.After(time.Until(n.silentUntil)):
	}
	answer := `{"role": "rebuilds"}`
	if time.Now().After(n.done) {
		answer = `{"role": "lends"}`
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	_, err := w.WriteString(answer)
	return w.Result(), err
}

func TestWaitForANeighbourThatRebuilds(t *testing.T) {
	const addr, rebuild = "till-2:7424", time.Minute
	for name, c := range map[string]struct {
		silence, waits time.Duration
		skipped        bool
	}{
		"it is busy":        {2 * neighbourWait, rebuild, false},
		"it has lost power": {time.Hour, rebuildSilence, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				neighbour := rebuilder{began.Add(c.silence), began.Add(rebuild)}
				e := &elections{neighbours: &neighbours{http: &http.Client{Transport: neighbour}}}
				e.awaitRebuild(t.Context(), &download{}, addr, api.Content{}, began.Add(siteTime))
				require.WithinDuration(t, began.Add(c.waits), time.Now(), neighbourWait)
				require.Equal(t, c.skipped, e.neighbours.isSkipped(addr))
			})
		})
	}
}
