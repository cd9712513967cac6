package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
)

// Cluster is this node's member of the Raft cluster. All methods are safe for
// concurrent use.
type Cluster struct {
	cfg        Config
	storage    *storage
	fsm        *fsm
	raft       *raft.Raft
	transport  transport
	leadership *leadership
	batcher    *batcher
	contacts   contacts

	peerClosed    chan struct{} // signals that a peer has closed a connection
	tickWanted    chan struct{} // signals that a peer needs a Tick
	leaderMovedAt atomic.Int64  // when this node last transferred leadership to the preferred region, in Unix nanoseconds

	alone      atomic.Bool               // see setAlone
	aloneUntil atomic.Pointer[time.Time] // when alone was last true; nil for never

	downgradeFailure atomic.Pointer[error] // see DowngradeError

	opened   chan struct{}   // closed once raft is set
	ctx      context.Context // ends when Close begins
	cancel   context.CancelFunc
	running  context.Context // ends when done is closed
	workers  sync.WaitGroup
	stopRaft func() error  // shuts Raft down; only the first call has an effect
	done     chan struct{} // closed when Raft has shut down
	broken   chan error    // receives a failure of the state machine
	failed   chan error    // passes that failure to the owner
}

// Open opens the node's state and starts Raft. A new node stays passive until
// Bootstrap, or until the leader adds it by Join.
func Open(cfg Config) (*Cluster, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s, err := openStorage(cfg)
	if err != nil {
		return nil, err
	}
	if err := s.catchUp(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	c := &Cluster{
		cfg: cfg, storage: s, leadership: newLeadership(), peerClosed: make(chan struct{}, 1), tickWanted: make(chan struct{}, 1),
		opened: make(chan struct{}), done: make(chan struct{}), broken: make(chan error, 1), failed: make(chan error, 1),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	var stopped context.CancelFunc
	c.running, stopped = context.WithCancel(context.Background())
	c.batcher = newBatcher(c.sendBatch)
	c.fsm = newFSM(s.machine, func(err error) { c.broken <- err })
	c.fsm.applied, c.fsm.mark = cfg.Applied, s.committed.set
	if cfg.Ended != nil {
		c.fsm.ended = c.reportEnded
	}
	notify := make(chan bool, 1)
	c.transport = newTransport(c)
	s.served.LogCache, _ = raft.NewLogCache(cachedEntries, s.log) // it fails only for a size of 0
	c.raft, err = raft.NewRaft(cfg.raft(notify), c.fsm, &s.served, s.log, s.snapshots, c.transport)
	if err != nil {
		c.cancel()
		stopped()
		return nil, errors.Join(fmt.Errorf("start raft: %w", err), c.transport.Close(), s.close())
	}
	close(c.opened)
	c.stopRaft = sync.OnceValue(func() error {
		defer stopped()
		defer close(c.done)
		defer c.transport.CloseStreams() // its idle connections
		return c.raft.Shutdown().Error() // closes the transport too
	})
	c.workers.Go(func() { c.leadership.watch(notify, c.done) })
	c.workers.Go(c.watchFailure)
	c.workers.Go(c.tick)
	c.workers.Go(func() {
		c.announce()
		c.refreshDowngrade()
	})
	c.workers.Go(c.watchLeader)
	c.workers.Go(c.followQuietly)
	c.workers.Go(c.knock)
	c.workers.Go(func() { c.batcher.run(c.running) })
	return c, nil
}

// watchFailure reports a failure of the state machine and stops Raft, because the
// state no longer follows the log.
func (c *Cluster) watchFailure() {
	select {
	case err := <-c.broken:
		c.cfg.Logger.Error("state machine failed", telemetry.KeyNode, c.cfg.NodeID, telemetry.KeyError, err)
		c.failed <- err
		_ = c.stopRaft() // Close returns the same error
	case <-c.done:
	}
}

// Failed receives the error that stopped this node, such as an unknown entry or a
// failing disk. The caller must then close the Cluster.
func (c *Cluster) Failed() <-chan error { return c.failed }

// State returns the replicated state. Callers only read it; changes go through
// Propose.
func (c *Cluster) State() *state.Machine { return c.storage.machine }

// Close shuts the node down in this order: it transfers leadership, so that the
// others need no election; it stops Raft, so that nothing more is applied; it
// flushes and closes the state; and it closes the log, from which an unflushed
// state can be rebuilt. If ctx has ended, Close skips the transfer and the flush,
// as in a crash.
func (c *Cluster) Close(ctx context.Context) error {
	c.cancel()
	c.transferLeadership(ctx)
	err := c.stopRaft()
	c.workers.Wait()
	if ctx.Err() == nil && c.fsm.failure() == nil {
		err = errors.Join(err, c.storage.machine.Flush())
	}
	if err = errors.Join(err, c.storage.close()); err != nil {
		return fmt.Errorf("close consensus: %w", err)
	}
	return nil
}

// transferLeadership transfers leadership to another voter. If that fails, the others elect a
// leader after their timeout.
func (c *Cluster) transferLeadership(ctx context.Context) {
	if ctx.Err() != nil || !c.IsLeader() || len(c.Status().Voters) < 2 {
		return
	}
	if err := c.await(ctx, c.raft.LeadershipTransfer()); err != nil {
		c.cfg.Logger.Warn("leadership not transferred", telemetry.KeyNode, c.cfg.NodeID, telemetry.KeyError, err)
	}
}

// await waits for a future of Raft, or until ctx ends or Raft has shut down: a
// future may then never be answered.
func (c *Cluster) await(ctx context.Context, f raft.Future) error {
	answer := make(chan error, 1)
	go func() { answer <- f.Error() }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-c.done:
		return ErrClosed
	}
}
