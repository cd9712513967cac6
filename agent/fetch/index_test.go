package fetch

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func FuzzReadIndex(f *testing.F) {
	f.Add(http.StatusOK, "", "all of it")
	f.Add(http.StatusPartialContent, "bytes 6-9/10", "tail")
	f.Add(http.StatusPartialContent, "bytes 0-3/10", "head")
	f.Add(http.StatusPartialContent, "bytes -3-0/1", "more")
	f.Add(http.StatusNotModified, "", "")
	f.Add(http.StatusFound, "", "elsewhere")
	f.Fuzz(func(t *testing.T, status int, contentRange, body string) {
		a, err := readIndex(&http.Response{StatusCode: status, Header: http.Header{"Content-Range": {contentRange}}, Body: io.NopCloser(strings.NewReader(body))}, false)
		if err == nil {
			require.Equal(t, body, string(a.Bytes))
			require.True(t, 0 < len(body) && int64(len(body)) <= a.Size && a.Size <= api.SmallContent, a.Size)
			require.Contains(t, []int{http.StatusOK, http.StatusPartialContent}, status)
			require.False(t, status == http.StatusPartialContent && contentRange == "bytes 0-3/10", "that is no tail")
		}
	})
}
