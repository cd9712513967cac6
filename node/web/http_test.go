package web

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/memnet"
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

// Over a thin link, a file takes longer than a body may.
func TestConnectionOutlivesASlowAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		ln, err := network.Host("10.0.0.1").Listen(t.Context(), &net.ListenConfig{}, "tcp", "10.0.0.1:80")
		require.NoError(t, err)
		slow := func(r *http.Request) (any, error) {
			time.Sleep(BodyTimeout + time.Second)
			return nil, r.Context().Err()
		}
		srv := NewServer("n1", hclog.NewNullLogger(), func(string, int, time.Duration) {})
		server := &http.Server{Handler: srv.Serve(api.MaxBody, slow), ReadTimeout: BodyTimeout}
		defer server.Close()
		go func() { _ = server.Serve(ln) }()

		transport := &http.Transport{DialContext: network.Host("10.0.0.2").DialContext}
		defer transport.CloseIdleConnections()
		client := api.MemberClient(&http.Client{Transport: transport}, "http://10.0.0.1")
		for range 2 {
			require.NoError(t, client.Do(t.Context(), http.MethodGet, "/", nil, nil))
		}
	})
}
