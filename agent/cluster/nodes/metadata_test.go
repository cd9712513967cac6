package nodes

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/chunkdiff"
)

func TestMetadataArrivesWithOrWithoutDelta(t *testing.T) {
	file := []byte(`{"version":2}`)
	for name, c := range map[string]struct {
		answer   func(delta []byte) []byte
		requests int32
	}{
		"a delta":         {func(delta []byte) []byte { return delta }, 1},
		"the whole file":  {func([]byte) []byte { return file }, 1},
		"a damaged delta": {func(delta []byte) []byte { return delta[:20] }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				body := file
				if delta, err := chunkdiff.Make(r.URL.Query().Get(chunkdiff.Param), file); err == nil {
					body = c.answer(delta)
				}
				_, _ = w.Write(body)
			}))
			t.Cleanup(node.Close)
			m := testClient(t, NewList("eu", []string{node.Listener.Addr().String()}, nil), node, hclog.NewNullLogger())
			got, err := m.MetadataFrom(t.Context(), []byte(`{"version":1}`), "2.targets.json", 1000)
			require.NoError(t, err)
			require.Equal(t, file, got)
			require.Equal(t, c.requests, requests.Load())
		})
	}
}
