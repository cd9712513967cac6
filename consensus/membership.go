package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Bootstrap creates a cluster with this node as its only member, and starts an election
// immediately. It returns ErrBootstrapped if the node already belongs to a cluster.
func (c *Cluster) Bootstrap() error {
	f := c.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter,
		ID:       raft.ServerID(c.cfg.NodeID),
		Address:  raft.ServerAddress(c.cfg.Addr),
	}}})
	err := f.Error()
	if errors.Is(err, raft.ErrCantBootstrap) {
		return ErrBootstrapped
	}
	if err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return c.stopAwaitingLeader()
}

// stopAwaitingLeader makes a node that has never heard from a leader start an election.
// It would otherwise wait for up to two timeouts, which can be longer than leaderWait. Raft
// checks for a leader at once when its heartbeat timeout gets shorter. Unlike
// startElection, this needs no connection to the node itself.
func (c *Cluster) stopAwaitingLeader() error {
	usual := c.raft.ReloadableConfig()
	shorter := usual
	shorter.HeartbeatTimeout--
	if err := errors.Join(c.raft.ReloadConfig(shorter), c.raft.ReloadConfig(usual)); err != nil {
		return fmt.Errorf("start the first election: %w", err)
	}
	return nil
}

// Join adds a node as a voter, or changes a voter's address. The node must be
// reachable, because it counts towards the majority immediately. Only the leader
// can do this.
func (c *Cluster) Join(ctx context.Context, id, addr string) error {
	for _, s := range c.Status().Voters {
		if s.ID == id && s.Addr == addr && c.IsLeader() {
			return nil
		}
	}
	f := c.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, rpcTimeout)
	return c.awaitMembership(ctx, "join", id, f)
}

// Remove removes a node from the cluster. Only the leader can do this.
func (c *Cluster) Remove(ctx context.Context, id string) error {
	return c.awaitMembership(ctx, "remove", id, c.raft.RemoveServer(raft.ServerID(id), 0, rpcTimeout))
}

func (c *Cluster) awaitMembership(ctx context.Context, op, id string, f raft.Future) error {
	err := c.await(ctx, f)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	default:
		return fmt.Errorf("%s node %s: %w", op, id, err)
	}
}
