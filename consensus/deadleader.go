package consensus

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// A follower normally waits one to three timeouts before it suspects a silent
// leader, and until then it does not vote for another node. But when the leader's
// process dies, its connections close and its port refuses new ones. If a follower
// observes both, it starts an election at once.
//
// This only decides when an election starts. Raft still decides who can win it, so
// a wrong guess costs one unnecessary election and never a write. Each leader and
// term triggers it at most once. If a machine loses power or its network, its
// connections do not close, and the timeout detects it.
const (
	// staggerShare divides the timeout into the delay between the elections of two
	// followers, in the order of their ids. If they all started at once they would
	// split the votes.
	staggerShare = 4
	// probeShare divides the timeout into the time that an accepted connection must
	// stay open to prove that the process behind it is alive.
	probeShare = 10
	probePause = 10 * time.Millisecond
)

// watchedConn is a connection from a peer that reports when the peer closes it.
type watchedConn struct {
	net.Conn
	onClose func()
	once    sync.Once
}

// Read implements net.Conn.
func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.once.Do(c.onClose)
	}
	return n, err
}

// Accept returns the next connection of a peer.
func (s *stream) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &watchedConn{Conn: conn, onClose: s.cluster.notePeerClosed}, nil
}

// notePeerClosed makes watchLeader check the leader. If this node leads, the peer may have knocked.
func (c *Cluster) notePeerClosed() {
	c.tickSoon()
	select {
	case c.peerClosed <- struct{}{}:
	default: // a check is already pending
	}
}

// watchLeader checks the leader whenever a peer has closed a connection, and starts
// an election if the leader's process is dead.
func (c *Cluster) watchLeader() {
	var hinted uint64 // term of the last leader that was found dead
	for {
		select {
		case <-c.peerClosed:
		case <-c.ctx.Done():
			return
		}
		_, leader := c.raft.LeaderWithID()
		term := c.raft.CurrentTerm()
		turn, ok := c.successionRank(string(leader))
		if !ok || term == hinted || !c.refusesConnections(string(leader)) {
			continue
		}
		hinted = term
		backoff.Sleep(c.ctx, time.Duration(turn)*c.cfg.Timeout/staggerShare)
		if _, now := c.raft.LeaderWithID(); c.raft.State() != raft.Follower || (now != "" && now != leader) {
			continue // there is a new leader, or this node is already a candidate
		}
		c.cfg.Logger.Info("leader's process is gone, starting an election", telemetry.KeyNode, c.cfg.NodeID, "leader", leader)
		if err := c.startElection(); err != nil {
			c.cfg.Logger.Debug("election not started", telemetry.KeyNode, c.cfg.NodeID, telemetry.KeyError, err)
		}
	}
}

// successionRank returns this node's position among the voters that may succeed a dead
// leader, and false if it is not one of them.
func (c *Cluster) successionRank(leader string) (int, bool) {
	if leader == "" || leader == c.cfg.NodeID || c.raft.State() != raft.Follower {
		return 0, false
	}
	var ids []string
	for _, v := range c.Status().Voters {
		if v.ID != leader {
			ids = append(ids, v.ID)
		}
	}
	slices.Sort(ids)
	return slices.BinarySearch(ids, c.cfg.NodeID)
}

// refusesConnections reports whether all addresses of a node refuse connections: then its
// machine is up and its process is dead. A process that is shutting down may still
// accept a connection and drop it, so that is tried again.
func (c *Cluster) refusesConnections(id string) bool {
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.Timeout)
	defer cancel()
	for ctx.Err() == nil {
		refused := 0
		addrs := c.addressesOf(id)
		for _, addr := range addrs {
			err := c.probe(ctx, id, addr)
			switch {
			case errors.Is(err, syscall.ECONNREFUSED):
				refused++
			case !closedByPeer(err):
				return false // alive, unreachable, or another node's process
			}
		}
		if len(addrs) > 0 && refused == len(addrs) {
			return true
		}
		backoff.Sleep(ctx, probePause)
	}
	return false
}

// probe connects to a node and waits a moment to see whether the connection stays
// open.
func (c *Cluster) probe(ctx context.Context, id, addr string) error {
	conn, err := c.cfg.Dial(ctx, id, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(c.cfg.Timeout / probeShare))
	_, err = conn.Read(make([]byte, 1)) // a live node sends nothing unless asked
	return err
}

// startElection starts an election with this node as the candidate. It uses the message of
// a leadership transfer, so that the others vote although they had a leader a
// moment ago.
func (c *Cluster) startElection() error {
	self := raft.ServerID(c.cfg.NodeID)
	req := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self)}}
	return c.transport.TimeoutNow(self, raft.ServerAddress(self), &req, &raft.TimeoutNowResponse{})
}
