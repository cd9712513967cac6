package outbound

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// breaking ends its connection after some bytes of the body.
type breaking struct {
	http.ResponseWriter
	after int
}

func (w breaking) Write(b []byte) (int, error) {
	if len(b) <= w.after {
		return w.ResponseWriter.Write(b)
	}
	_, _ = w.ResponseWriter.Write(b[:w.after])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

func TestReaderGivesUpOnlyWithoutProgress(t *testing.T) {
	const file = "0123456789abcdefghij"
	for name, c := range map[string]struct {
		sends    func(request int) int
		noRanges bool
		status   int
		size     int64
		requests int
		err      string
	}{
		"many breaks":           {sends: func(int) int { return 2 }, size: 20, requests: 10},
		"no progress":           {sends: func(int) int { return 0 }, size: 20, requests: 3, err: "broke after 0 bytes"},
		"no ranges":             {sends: func(i int) int { return 10 * i }, noRanges: true, size: 20, requests: 2},
		"no ranges, no further": {sends: func(int) int { return 5 }, noRanges: true, size: 20, requests: 3, err: "broke after 5 bytes"},
		"a shorter file":        {sends: func(int) int { return 20 }, size: 30, requests: 1, err: "shorter"},
		"an unknown size":       {sends: func(int) int { return 20 }, size: -1, requests: 1},
		"which breaks":          {sends: func(int) int { return 5 }, size: -1, requests: 1, err: "broke"},
		"a refusal":             {status: http.StatusForbidden, size: 20, requests: 1, err: "refused"},
	} {
		var requests atomic.Int32
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			i := int(requests.Add(1))
			if c.noRanges {
				r.Header.Del("Range")
			}
			if c.status != 0 {
				w.WriteHeader(c.status)
				return
			}
			http.ServeContent(breaking{w, c.sends(i)}, r, "", time.Time{}, strings.NewReader(file))
		}))
		r := NewReader(t.Context(), 0, c.size, func(ctx context.Context, at int64) (*http.Response, error) {
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, srv.URL, nil)
			SetRange(req, at)
			resp, err := srv.Client().Do(req)
			if err == nil && resp.StatusCode == http.StatusForbidden {
				_ = resp.Body.Close()
				return nil, api.Errorf(api.CodeDenied, "refused")
			}
			return resp, err
		})
		got, err := io.ReadAll(r)
		if c.err == "" {
			require.NoError(t, err, name)
			require.Equal(t, file, string(got), name)
		} else {
			require.ErrorContains(t, err, c.err, name)
		}
		require.EqualValues(t, c.requests, requests.Load(), name)
		require.NoError(t, r.Close())
		srv.Close()
	}
}
