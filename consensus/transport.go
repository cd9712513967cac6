package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
)

const (
	rpcTimeout = 10 * time.Second
	pooled     = 3 // idle connections kept per peer
	// dialTimeout is how long one dial tries to reach a peer, with dialPause
	// between attempts. Raft doubles its delay after each failed replication, up to
	// 10 s. A dial that waits for the peer fails less often, so a restarted node
	// catches up sooner.
	dialTimeout = 3 * time.Second
	dialPause   = 100 * time.Millisecond
)

// stream connects Raft to its peers through the caller's listener and dialer. It
// addresses peers by id, because another node may get an old address.
type stream struct {
	net.Listener
	cluster *Cluster
}

// Dial implements raft.StreamLayer.
func (s *stream) Dial(id raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.cluster.ctx, min(timeout, dialTimeout))
	defer cancel()
	select {
	case <-s.cluster.opened:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		conn, err := s.cluster.dialOnce(ctx, string(id))
		if err == nil {
			return &progressConn{Conn: conn, timeout: rpcTimeout}, nil
		}
		if backoff.Sleep(ctx, dialPause); ctx.Err() != nil {
			return nil, err
		}
	}
}

// dialOnce tries all known addresses of a peer once.
func (c *Cluster) dialOnce(ctx context.Context, id string) (net.Conn, error) {
	errs := []error{fmt.Errorf("dial node %s", id)}
	for _, addr := range c.addressesOf(id) {
		conn, err := c.cfg.Dial(ctx, id, addr)
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// addressesOf returns the addresses at which a node may be: the present one, if the
// caller knows it, then those in the replicated state and in Raft's configuration.
func (c *Cluster) addressesOf(id string) []string {
	var addrs []string
	add := func(addr string) {
		if addr != "" && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	if c.cfg.Address != nil {
		add(c.cfg.Address(id))
	}
	if n, ok := c.State().Node(id); ok {
		add(n.MeshAddr)
	}
	for _, v := range c.Status().Servers() {
		if v.ID == id {
			add(v.Addr)
		}
	}
	return addrs
}

// ServerAddr implements raft.ServerAddressProvider.
func (s *stream) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// Addr returns the address at which peers reach this node. The listener's own
// address may be a wildcard.
func (s *stream) Addr() net.Addr { return advertised(s.cluster.cfg.Addr) }

type advertised string

// Network implements net.Addr.
func (advertised) Network() string { return "mesh" }

// String implements net.Addr.
func (a advertised) String() string { return string(a) }

// transport is Raft's network transport with retries for the messages of an
// election. Raft sends each of them once, and an idle connection may lead to a
// process that has died; a lost vote then costs a whole timeout. Requesting the
// same vote twice is harmless.
//
// It also spares the peers needless messages; see pace.go.
type transport struct {
	*raft.NetworkTransport
	cluster *Cluster
}

// RequestVote implements raft.Transport.
func (t transport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, req, resp) })
}

// retryStale repeats a call on other connections until all idle ones are used up.
func retryStale(call func() error) error {
	for range pooled {
		if err := call(); !closedByPeer(err) {
			return err
		}
	}
	return call()
}

// closedByPeer reports whether err means that the peer closed the connection.
func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func newTransport(c *Cluster) transport {
	s := &stream{Listener: c.cfg.Listener, cluster: c}
	return transport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                s,
		ServerAddressProvider: s,
		MaxPool:               pooled,
		Timeout:               rpcTimeout,
		Logger:                c.cfg.Logger.Named("raft-net"),
	}), c}
}
