package registry

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// breaking ends a response after its first byte.
type breaking struct{ http.ResponseWriter }

func (b breaking) Write(p []byte) (int, error) { return b.ResponseWriter.Write(p[:1]) }

func TestReaderContinuesWhileItMakesProgress(t *testing.T) {
	const layer = "a long layer"
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" {
			http.ServeContent(breaking{w}, r, "", time.Time{}, strings.NewReader(layer))
		}
	}))
	t.Cleanup(srv.Close)
	r := New(&http.Transport{}, nil).Read(t.Context(), tagAt(srv), 0, int64(len(layer)))
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	require.NoError(t, r.Close())
	require.Equal(t, layer, string(got))
}
