//go:build linux

package scale

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// relay forwards TCP connections, and counts their bytes in both directions.
type relay struct {
	addr  string
	bytes atomic.Int64
}

func newRelay(t *testing.T, to string) *relay {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	r := &relay{addr: ln.Addr().String()}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			server, err := new(net.Dialer).DialContext(t.Context(), "tcp", to)
			if err != nil {
				_ = client.Close()
				continue
			}
			go r.forward(client, server)
			go r.forward(server, client)
		}
	}()
	return r
}

func (r *relay) forward(from, to net.Conn) {
	_, _ = io.Copy(to, io.TeeReader(from, r))
	_ = to.Close()
}

// Write counts b.
func (r *relay) Write(b []byte) (int, error) {
	r.bytes.Add(int64(len(b)))
	return len(b), nil
}
