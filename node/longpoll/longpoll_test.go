package longpoll_test

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/memnet"
	"redflag/node/longpoll"
	"redflag/node/web"
	"redflag/ratelimit"
)

// wired gives connections the type that those of the mesh port have.
type wired struct{ net.Listener }

func (l wired) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return ratelimit.NewConn(conn), err
}

func TestRequestIsHeldUntilItsAnswerChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		here, there := network.Host("127.0.0.2"), network.Host("127.0.0.3")
		ln, err := there.Listen(t.Context(), &net.ListenConfig{}, "tcp", ":80")
		require.NoError(t, err)
		var value atomic.Int64
		handler := longpoll.Changed(func() time.Duration { return time.Second }, func(*http.Request) (any, error) {
			return map[string]int64{"<n>": value.Load()}, nil
		})
		running, stop := context.WithCancel(t.Context())
		defer stop()
		srv := &http.Server{
			Handler:     web.NewServer("n1", hclog.NewNullLogger(), func(string, int, time.Duration) {}).Serve(api.MaxBody, handler),
			ReadTimeout: web.BodyTimeout, ConnContext: web.WithWire,
			BaseContext: func(net.Listener) context.Context { return longpoll.UntilDone(running) },
		}
		go srv.Serve(wired{ln})
		defer srv.Close()
		client := &api.Client{Servers: []string{"http://" + ln.Addr().String()}, HTTP: &http.Client{Transport: &http.Transport{DialContext: here.DialContext}}}

		var have []byte
		next := func() time.Duration {
			began := time.Now()
			have, err = longpoll.Next(t.Context(), client, "/", have)
			require.NoError(t, err)
			return time.Since(began)
		}
		require.Zero(t, next(), "the first answer")
		require.Equal(t, longpoll.Longest, next(), "no change")
		time.AfterFunc(5*time.Minute, func() { value.Store(7) })
		require.InDelta(t, 5*time.Minute, next(), float64(time.Second))
		require.JSONEq(t, `{"<n>": 7}`, string(have))

		began := time.Now()
		require.NoError(t, client.Do(t.Context(), http.MethodGet, "/", nil, nil))
		require.Zero(t, time.Since(began), "this caller does not ask to be held")

		time.AfterFunc(time.Minute, stop)
		require.Equal(t, time.Minute, next(), "the node stops")
		require.EqualValues(t, 1, here.Usage().Connections)
	})
}
