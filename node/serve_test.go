package node

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// pipes is a listener that accepts the connections that are sent to it.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// A connection without a request does not delay the shutdown of a node.
func TestUnusedConnectionDoesNotDelayTheShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ln := &Node{log: hclog.NewNullLogger()}, make(pipes)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- n.serveHTTP(ctx, ln, http.NotFoundHandler(), nil) }()
		client, server := net.Pipe()
		defer client.Close()
		ln <- server
		synctest.Wait()
		began := time.Now()
		stop()
		require.NoError(t, <-ended)
		require.Less(t, time.Since(began), time.Second)
	})
}
