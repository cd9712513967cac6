package p2p

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"redflag/internal/base/telemetry"
	"redflag/p2p/peers"
)

// dialStagger is how long a dial may take before the peer's next address is tried
// in parallel (RFC 8305).
const dialStagger = 250 * time.Millisecond

// dialer opens connections for the BitTorrent library. It translates the synthetic address that the library knows
// into the real addresses of the peer.
type dialer struct{ s *Swarm }

// DialerNetwork implements the BitTorrent library's Dialer.
func (dialer) DialerNetwork() string { return peers.Address{}.Network() }

// Dial implements the BitTorrent library's Dialer.
func (d dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := d.dial(ctx, addr)
	if err != nil {
		d.s.log.Debug("connecting to a peer failed", "addr", addr, telemetry.KeyError, err)
		return nil, err // return a plain nil instead of a nil *conn, because the library compares the result with nil
	}
	return c, nil
}

func (d dialer) dial(ctx context.Context, addr string) (*conn, error) {
	id, at := d.s.registry.DialTargets(addr)
	if len(at) == 0 {
		return nil, errUnknownPeer
	}
	c, from, err := dialFirst(ctx, at, func(ctx context.Context, at string) (*conn, error) { return d.connect(ctx, id, at) })
	if err != nil {
		return nil, err
	}
	d.s.registry.SetReached(addr, from)
	return c, nil
}

// connect dials the address at, and verifies that the peer there has the given ID. The check is needed because the
// same private address can belong to different machines in different local networks.
func (d dialer) connect(ctx context.Context, id, at string) (*conn, error) {
	dialling, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	nc, err := d.s.cfg.Dial(dialling, at)
	if err != nil {
		return nil, fmt.Errorf("dial %s at %s: %w", id, at, err)
	}
	c, err := d.s.admitPeer(ctx, nc)
	if err != nil {
		return nil, err
	}
	c.dialled = true
	if c.peer.ID != id {
		_ = c.Close()
		return nil, fmt.Errorf("%s at %s is %s: %w", id, at, c.peer.ID, errWrongID)
	}
	return c, nil
}

// dialFirst tries several addresses, and returns the first connection that succeeds, with its address. It dials the
// next address when the previous one has failed, or has taken longer than dialStagger.
func dialFirst(ctx context.Context, addrs []string, connect func(context.Context, string) (*conn, error)) (*conn, string, error) {
	type result struct {
		c    *conn
		addr string
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result)
	running := 0
	defer func() {
		cancel()
		go func(n int) { // close the connections of the remaining dials, which may still succeed
			for range n {
				if r := <-results; r.err == nil {
					_ = r.c.Close()
				}
			}
		}(running)
	}()
	var errs []error
	for next := 0; next < len(addrs) || running > 0; {
		stagger := time.NewTimer(dialStagger)
		if next < len(addrs) {
			addr := addrs[next]
			next = next + 1
			running = running + 1
			go func() {
				c, err := connect(ctx, addr)
				results <- result{c, addr, err}
			}()
		}
		for waits := true; waits; {
			select {
			case r := <-results:
				running--
				if r.err == nil {
					stagger.Stop()
					return r.c, r.addr, nil
				}
				errs = append(errs, r.err)
				waits = false
			case <-stagger.C:
				waits = next >= len(addrs)
			}
		}
		stagger.Stop()
	}
	return nil, "", errors.Join(errs...)
}
