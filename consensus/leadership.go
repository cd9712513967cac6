package consensus

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
)

// leadership tracks whether this node leads, and signals each change.
type leadership struct {
	mu      sync.Mutex
	leading bool
	changed chan struct{} // closed and replaced on each change
}

func newLeadership() *leadership { return &leadership{changed: make(chan struct{})} }

// watch applies Raft's notifications until done is closed.
func (l *leadership) watch(notify <-chan bool, done <-chan struct{}) {
	for {
		select {
		case leading := <-notify:
			l.set(leading)
		case <-done:
			l.set(false)
			return
		}
	}
}

func (l *leadership) set(leading bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading = leading
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leadership) get() (leading bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leading, l.changed
}

// IsLeader reports whether this node believes that it leads.
func (c *Cluster) IsLeader() bool { return c.raft.State() == raft.Leader }

// HasLeader reports whether this node knows a leader, which may be itself.
func (c *Cluster) HasLeader() bool {
	_, id := c.raft.LeaderWithID()
	return id != ""
}

// RunOnLeader runs fn each time this node becomes leader, after it has applied all
// earlier changes. The context of fn ends when the node loses leadership. If fn
// returns nil earlier, it runs again in the next term. RunOnLeader returns nil when
// ctx ends, ErrClosed when the cluster is closed, and the error of fn if fn fails
// while the node leads.
func (c *Cluster) RunOnLeader(ctx context.Context, fn func(ctx context.Context) error) error {
	for {
		leading, changed := c.leadership.get()
		if leading {
			if err := c.lead(ctx, changed, fn); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		case <-c.done:
			return ErrClosed
		}
	}
}

// lead runs fn until leadership changes.
func (c *Cluster) lead(ctx context.Context, changed <-chan struct{}, fn func(ctx context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
		case <-c.done:
		case <-ctx.Done():
		}
		cancel()
	}()
	if !c.barrier(ctx) {
		return nil
	}
	err := fn(ctx)
	if ctx.Err() != nil {
		return nil // fn failed because its context ended
	}
	return err
}

// barrier waits until this node has applied everything that was committed so far.
// It returns false if ctx ends first, such as when leadership is lost.
func (c *Cluster) barrier(ctx context.Context) bool {
	for ctx.Err() == nil {
		if c.await(ctx, c.raft.Barrier(c.cfg.Timeout)) == nil {
			return true
		}
		backoff.Sleep(ctx, retryPause)
	}
	return false
}

// TransferLeadership makes the voter id the leader, or the most up-to-date voter if
// id is empty. Only the leader can do this.
func (c *Cluster) TransferLeadership(ctx context.Context, id string) error {
	var f raft.Future
	if id == "" {
		f = c.raft.LeadershipTransfer()
	} else {
		f = c.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
	}
	return c.awaitMembership(ctx, "transfer leadership to", id, f)
}
