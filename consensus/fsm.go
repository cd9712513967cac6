package consensus

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"redflag/consensus/state"
	"redflag/internal/base/backoff"
)

// fsm adapts the state machine to Raft. Raft calls all methods but Persist from one
// goroutine.
type fsm struct {
	machine    *state.Machine
	fail       func(error) // called once, when the state machine has failed
	applied    func(index uint64, what, correlation string)
	ended      func([]state.Outcome)
	mark       func(*raft.Log) // called with the last entry of a batch that has changed the state; may be nil
	changes    backoff.Signal  // reports the same as changed
	configured atomic.Uint64   // the index of the last change of Raft's configuration since Open

	mu       sync.Mutex
	stopped  error         // the first failure; nothing is applied after it
	changed  chan struct{} // closed and replaced whenever the applied index changes
	lastTick time.Time     // when a Tick was last applied here
	slowest  time.Duration // longest time that one entry took
}

var _ raft.BatchingFSM = (*fsm)(nil)

func newFSM(m *state.Machine, fail func(error)) *fsm {
	return &fsm{machine: m, fail: fail, changed: make(chan struct{})}
}

// Apply implements raft.FSM.
func (f *fsm) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch implements raft.BatchingFSM. Each response is a state.Result or an
// error, or nil for Raft's own entries.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	var entries []state.Entry
	var slots []int // position of each entry in responses
	ticked := false
	for i, log := range logs {
		if log.Type == raft.LogConfiguration {
			f.configured.Store(log.Index)
		}
		if log.Type != raft.LogCommand {
			continue
		}
		entries = append(entries, state.Entry{Index: log.Index, Data: log.Data})
		slots = append(slots, i)
		ticked = ticked || (log.Index > f.machine.Applied() && state.TypeOfEntry(log.Data) == state.TypeTick)
	}
	before := f.machine.Applied()
	results, err := f.apply(entries)
	for n, slot := range slots {
		if n < len(results) {
			responses[slot] = results[n]
		} else {
			responses[slot] = err
		}
	}
	if f.mark != nil && err == nil && f.machine.Applied() > before {
		f.mark(logs[len(logs)-1])
	}
	f.reportRequests(before, entries[:len(results)])
	f.notifyWaiters(ticked && err == nil)
	return responses
}

// reportRequests reports the requests whose changes were just applied.
func (f *fsm) reportRequests(before uint64, entries []state.Entry) {
	if f.applied == nil {
		return
	}
	for _, e := range entries {
		if what, id := state.DescribeRequest(e.Data); id != "" && e.Index > before {
			f.applied(e.Index, what, id)
		}
	}
}

func (f *fsm) apply(entries []state.Entry) ([]state.Result, error) {
	if err := f.failure(); err != nil {
		return nil, err
	}
	results := make([]state.Result, 0, len(entries))
	for _, e := range entries {
		began := time.Now()
		result, err := f.machine.Apply(e)
		if err != nil {
			f.stop(err)
			return results, err
		}
		results = append(results, result...)
		if len(result[0].Outcomes) > 0 && f.ended != nil {
			f.ended(result[0].Outcomes)
		}
		f.recordDuration(time.Since(began))
	}
	return results, nil
}

// recordDuration records the longest time that an entry took. Readers had to wait that long.
func (f *fsm) recordDuration(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.slowest = max(f.slowest, d)
}

func (f *fsm) slowestApply() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.slowest
}

// stop makes the state machine refuse all further entries. Only the first error
// counts.
func (f *fsm) stop(err error) {
	f.mu.Lock()
	first := f.stopped == nil
	if first {
		f.stopped = err
	}
	f.mu.Unlock()
	if first {
		f.fail(err)
	}
}

func (f *fsm) failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// notifyWaiters wakes the callers that wait for an index.
func (f *fsm) notifyWaiters(ticked bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ticked {
		f.lastTick = time.Now()
	}
	close(f.changed)
	f.changed = make(chan struct{})
	f.changes.Notify()
}

// next returns a channel that is closed when the applied index changes next.
func (f *fsm) next() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// wait returns once the state machine has applied index, or ctx's error.
func (f *fsm) wait(ctx context.Context, index uint64) error {
	for {
		changed := f.next() // read before the index, so that no change is missed
		if f.machine.Applied() >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *fsm) tickedAt() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastTick
}

// Snapshot implements raft.FSM. After a failure there is no snapshot: Raft would
// label it with an index that the state has not reached.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.failure(); err != nil {
		return nil, err
	}
	s, err := f.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return &snapshot{machine: f.machine, state: s}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	if err := f.machine.Restore(r); err != nil {
		return err
	}
	if state.IsBelowFloor(f.machine.Level()) {
		f.stop(state.ErrBelowFloor)
	}
	f.notifyWaiters(false)
	return nil
}

type snapshot struct {
	machine *state.Machine
	state   *state.Snapshot
}

// Persist implements raft.FSMSnapshot. It also flushes the store, because Raft
// truncates the log afterwards.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	err := s.state.Write(sink)
	if err == nil {
		err = s.machine.Flush()
	}
	if err != nil {
		_ = sink.Cancel() // the first error is more useful
		return err
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("close snapshot: %w", err)
	}
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *snapshot) Release() { _ = s.state.Close() }
