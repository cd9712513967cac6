package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
)

const (
	// leaderWait is how long a proposal waits for a leader.
	leaderWait = 5 * time.Second
	// proposeTimeout applies to proposals whose context has a later deadline or
	// none.
	proposeTimeout = 15 * time.Second
	retryPause     = 20 * time.Millisecond
)

// Propose commits a change through the leader and returns its result once this node
// has applied it, so that later reads on this node see it. body is a struct of
// package state, or a pointer to one.
//
// If the state machine refuses a record, the refusal is in the Result. An error
// means that there is no result, and has one of these codes:
//
//   - CodeUnavailable: nothing changed, because there is no leader or a node's
//     version does not know the change.
//   - CodeRateLimited: nothing changed, because too many changes are waiting.
//   - CodeTooLarge: nothing changed, because body does not fit into an entry.
//   - CodeInvalid: nothing changed, because body has text that is not UTF-8, or a list that
//     is too long.
//   - CodeDenied, CodeUnauthenticated: nothing changed, because the leader refuses
//     this node.
//   - CodeIndeterminate: the change may or may not have been committed.
func (c *Cluster) Propose(ctx context.Context, typ state.EntryType, body any) (state.Result, error) {
	once, err := c.proposal(typ, body)
	if err != nil {
		return state.Result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	result, err := once(ctx)
	if errors.Is(err, errNotSent) {
		return c.retryProposal(ctx, once)
	}
	return result, err
}

// retryProposal repeats a proposal that was not sent, until a leader accepts it or
// leaderWait has passed.
func (c *Cluster) retryProposal(ctx context.Context, once func(context.Context) (state.Result, error)) (state.Result, error) {
	waiting, stop := context.WithTimeout(ctx, leaderWait)
	defer stop()
	for {
		backoff.Sleep(waiting, retryPause)
		if waiting.Err() != nil || c.isDone() {
			return state.Result{}, unavailable()
		}
		result, err := once(ctx)
		if !errors.Is(err, errNotSent) {
			return result, err
		}
	}
}

// proposal encodes a change and returns a function that tries once to commit it.
// Small records go in batches.
func (c *Cluster) proposal(typ state.EntryType, body any) (once func(context.Context) (state.Result, error), err error) {
	if c.State().IsTooNewChange(body) {
		return nil, tooNew()
	}
	if state.IsBatchable(typ) {
		record, err := state.EncodeRecord(typ, body)
		if err == nil {
			return func(ctx context.Context) (state.Result, error) { return c.proposeBatched(ctx, record) }, nil
		}
		if api.CodeOf(err) != api.CodeTooLarge {
			return nil, err
		}
	}
	entry, err := state.EncodeEntry(typ, c.cfg.Now(), body)
	if err != nil {
		return nil, err
	}
	if c.State().IsTooNew(entry) { // the change in a signed request shows only in its entry
		return nil, tooNew()
	}
	return func(ctx context.Context) (state.Result, error) { return c.proposeOnce(ctx, entry) }, nil
}

// proposeOnce proposes an entry here or through the leader. errNotSent means that
// nothing happened.
func (c *Cluster) proposeOnce(ctx context.Context, entry []byte) (state.Result, error) {
	if ctx.Err() != nil {
		return state.Result{}, errNotSent
	}
	if c.IsLeader() {
		return c.commit(ctx, entry, func() {})
	}
	id, addr, ok := c.leaderElsewhere()
	if !ok {
		return state.Result{}, errNotSent
	}
	result, err := c.forward(ctx, id, addr, entry)
	if err != nil {
		return state.Result{}, err
	}
	if err := c.WaitApplied(ctx, result.Index); err != nil {
		return state.Result{}, indeterminate()
	}
	return result, nil
}

// commit appends an entry to the leader's log and waits until the state machine has
// applied it. It calls answered at that moment, before the caller can continue.
func (c *Cluster) commit(ctx context.Context, entry []byte, answered func()) (state.Result, error) {
	if c.State().IsTooNew(entry) {
		return state.Result{}, errNotSent // a node with an older version would stop at it
	}
	state.StampEntry(entry, c.cfg.Now())
	enqueue := leaderWait
	if deadline, ok := ctx.Deadline(); ok {
		enqueue = min(enqueue, max(time.Until(deadline), time.Millisecond))
	}
	f := c.raft.Apply(entry, enqueue)
	if err := classify(c.await(ctx, notifyingFuture{f, answered})); err != nil {
		return state.Result{}, err
	}
	switch r := f.Response().(type) {
	case state.Result:
		return r, nil
	case error:
		return state.Result{}, indeterminate() // committed, but this node's state machine has failed
	default:
		return state.Result{}, api.Errorf(api.CodeInternal, "unexpected response %T", r)
	}
}

// notifyingFuture is a future that calls answered when its result is known.
type notifyingFuture struct {
	raft.Future
	answered func()
}

// Error implements raft.Future.
func (h notifyingFuture) Error() error {
	defer h.answered()
	return h.Future.Error()
}

// Changed returns a channel that is closed when this node's state changes next. Get
// it before you read the state, so that you miss no change.
func (c *Cluster) Changed() <-chan struct{} { return c.fsm.next() }

// Changes reports each change of this node's state or of the Raft configuration. A Tick counts as a change. The
// leader commits one at least every loneTick, and when its clock was set or its machine was suspended.
func (c *Cluster) Changes() *backoff.Signal { return &c.fsm.changes }

// WaitApplied waits until this node has applied the log up to index, ctx ends or the
// cluster is closed.
func (c *Cluster) WaitApplied(ctx context.Context, index uint64) error {
	if c.State().Applied() >= index {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-c.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := c.fsm.wait(ctx, index); err != nil {
		return fmt.Errorf("wait for index %d: %w", index, err)
	}
	return nil
}

func (c *Cluster) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}
