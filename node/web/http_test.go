package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAgentsMaySendUnknownFields(t *testing.T) {
	srv := NewServer("n1", hclog.NewNullLogger(), func(string, int, time.Duration) {})
	echo := WithBody(func(_ *http.Request, req api.AnnounceRequest) (any, error) { return req.Port, nil })
	for caller := Strangers; caller <= Admins; caller++ {
		post := func(body string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			srv.Route(Route{Caller: caller}, echo).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body)))
			return w
		}
		if got := post(`{"later":{"a":1},"port":7}`).Body.String(); caller.OnAPI() || caller == Nodes {
			require.Contains(t, got, "unknown field")
		} else {
			require.Equal(t, "7\n", got)
		}
		require.Equal(t, http.StatusBadRequest, post(`{"port":7} {}`).Code)
		require.Equal(t, http.StatusRequestEntityTooLarge, post(strings.Repeat(" ", api.MaxBody+1)).Code)
	}
}
