package replica_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/node/replica"
	"redflag/node/replica/replicatest"
)

func TestAfterReplayWithAClockThatIsAhead(t *testing.T) {
	rp := replicatest.New(t)
	began := time.Now()
	h := rp.AfterReplay(began.Add(7*time.Second), func(*http.Request) (any, error) { return nil, nil })
	_, err := h(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	require.NoError(t, err)
	require.Less(t, time.Since(began), replica.ReplayWait)
}
