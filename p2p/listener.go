package p2p

import (
	"context"
	"errors"
	"net"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/peers"
)

// maxHandshakes limits the incoming connections that are not identified yet.
const maxHandshakes = 32

// listener passes identified connections to the BitTorrent library.
type listener struct {
	s     *Swarm
	ready chan *conn
}

// run accepts connections until the listener of the swarm is closed.
func (l *listener) run(ctx context.Context) {
	slots := make(chan struct{}, maxHandshakes)
	for {
		nc, err := l.s.cfg.Listener.Accept()
		if errors.Is(err, net.ErrClosed) || ctx.Err() != nil {
			if err == nil {
				_ = nc.Close()
			}
			return
		}
		if err != nil {
			l.s.log.Warn("accepting a peer failed", telemetry.KeyError, err)
			backoff.Sleep(ctx, time.Second) // the process may be out of file descriptors
			continue
		}
		slots <- struct{}{}
		l.s.work.Go(func() {
			l.handleConn(ctx, nc)
			<-slots
		})
	}
}

func (l *listener) handleConn(ctx context.Context, nc net.Conn) {
	c, err := l.s.admitPeer(ctx, nc)
	if err != nil {
		l.s.log.Debug("peer refused", "addr", nc.RemoteAddr().String(), telemetry.KeyError, err)
		return
	}
	select {
	case l.ready <- c:
	case <-ctx.Done():
		_ = c.Close()
	}
}

// Accept implements the BitTorrent library's Listener. It returns an error only once the swarm is closed, because the
// library calls Accept again at once after an error.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.s.client.Closed():
		return nil, net.ErrClosed
	}
}

// Addr implements the BitTorrent library's Listener.
func (l *listener) Addr() net.Addr { return peers.AddressOf(l.s.cfg.Self.ID) }
