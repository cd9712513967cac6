package api

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testport"
	_ "redflag/internal/testing/testwait" // these tests have real timers
)

// TestClientTellsUnsentFromUnknown: a change that no server can have received
// goes to the next one; one whose answer got lost is indeterminate, never
// "unavailable", because it may have been made.
func TestClientTellsUnsentFromUnknown(t *testing.T) {
	calls := 0
	good := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls++
		_, _ = w.Write([]byte(`{}`))
	}))
	defer good.Close()
	lost := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer lost.Close()
	closed := testport.Addr(t)
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // accepts and says nothing
	require.NoError(t, err)
	defer frozen.Close()

	do := func(method string, servers ...string) Code {
		c := &Client{Servers: servers, HTTP: &http.Client{Transport: &http.Transport{TLSHandshakeTimeout: 200 * time.Millisecond}}}
		return CodeOf(c.Do(context.Background(), method, "/x", nil, nil))
	}
	gone, silent := "http://"+closed, "https://"+frozen.Addr().String()
	require.Empty(t, do(http.MethodPost, gone, good.URL), "nothing was sent: ask the next")
	require.Empty(t, do(http.MethodPost, silent, good.URL), "no handshake: nothing was sent")
	require.Equal(t, 2, calls)
	require.Equal(t, CodeIndeterminate, do(http.MethodPost, lost.URL, good.URL))
	require.Equal(t, 2, calls, "a change is not sent twice behind the caller's back")
	require.Empty(t, do(http.MethodGet, lost.URL, good.URL), "reading again is harmless")
	require.Equal(t, CodeUnavailable, do(http.MethodPost, gone))
	require.Equal(t, CodeInvalid, do(http.MethodPost))

	reason := Errorf(CodeUnavailable, "no quorum").WithHint("start the voters")
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(reason.Code.HTTPStatus())
		_ = json.NewEncoder(w).Encode(reason)
	}))
	defer refusing.Close()
	for _, servers := range [][]string{{refusing.URL, gone}, {gone, refusing.URL}} {
		c := &Client{Servers: servers}
		require.Equal(t, reason, c.Do(t.Context(), http.MethodPost, "/x", nil, nil), "a dead server does not hide what a living one says")
	}
	require.Equal(t, CodeIndeterminate, do(http.MethodPost, refusing.URL, lost.URL), "nor does a refusal hide that a change may have been made")
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"": 0, "7": 7 * time.Second, "-7": 0, "soon": 0,
		"Sun, 01 Mar 2026 12:02:00 GMT": 2 * time.Minute, "Sun, 01 Mar 2026 11:00:00 GMT": 0,
		"Fri, 01 Mar 2030 12:00:00 GMT": maxRetryAfter * time.Second,
	} {
		require.Equal(t, Duration(want), RetryAfter(http.Header{"Retry-After": {value}}, now), value)
	}
}
