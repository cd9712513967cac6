package consensus

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

const (
	// If more records are expected, a batch stays open until a batchGap has passed without one, or batchDelay in all.
	// Each log entry costs a sync of the disk, and wakes all that follows the state.
	batchGap   = 8 * time.Millisecond
	batchDelay = 24 * time.Millisecond
	// batchesInFlight hides the round trip to the majority. More of them would only
	// add to the uncommitted part of the log.
	batchesInFlight = 4
	// queuedRecords and queuedBytes limit what waits for a batch on this node.
	queuedRecords = 8 << 10
	queuedBytes   = 16 << 20
)

// The phases of a pending record: it waits until a batch takes it or its caller
// gives up.
const (
	recordWaiting int32 = iota
	recordTaken
	recordAbandoned
)

// pending is a caller's record that is not yet committed.
type pending struct {
	record    state.Record
	forwarded bool // by another node, so it must not be forwarded again
	phase     atomic.Int32
	answer    chan outcome // receives exactly one value
}

type outcome struct {
	result state.Result
	err    error
}

func (p *pending) finish(result state.Result, err error) { p.answer <- outcome{result, err} }

func finishAll(batch []*pending, err error) {
	for _, p := range batch {
		p.finish(state.Result{}, err)
	}
}

// batcher collects records that arrive at about the same time into batches. While
// earlier batches are being written, records accumulate, so batches grow with the
// load. At a low load, a record is sent immediately.
type batcher struct {
	queue chan *pending
	bytes atomic.Int64
	slots chan struct{} // one per batch in flight
	// send commits a batch and answers its callers. It calls done as soon as the
	// batch is no longer in flight, before it answers.
	send func(ctx context.Context, batch []*pending, done func())
}

func newBatcher(send func(context.Context, []*pending, func())) *batcher {
	return &batcher{queue: make(chan *pending, queuedRecords), slots: make(chan struct{}, batchesInFlight), send: send}
}

// add queues a record. It returns an error if the queue is full.
func (b *batcher) add(r state.Record, forwarded bool) (*pending, error) {
	p := &pending{record: r, forwarded: forwarded, answer: make(chan outcome, 1)}
	size := int64(len(r.Body))
	if b.bytes.Add(size) <= queuedBytes {
		select {
		case b.queue <- p:
			return p, nil
		default:
		}
	}
	b.bytes.Add(-size)
	return nil, queueFull()
}

func queueFull() *api.Error {
	return api.Errorf(api.CodeRateLimited, "too many changes wait to be committed").
		WithHint("nothing was changed; try again in a second")
}

// reserve reserves a place in flight for the batch of another node. The caller must
// call release.
func (b *batcher) reserve(ctx context.Context, size int64) (release func(), err error) {
	defer b.bytes.Add(-size) // a batch in flight does not count as queued
	if b.bytes.Add(size) > queuedBytes {
		return nil, queueFull()
	}
	select {
	case b.slots <- struct{}{}:
		return sync.OnceFunc(func() { <-b.slots }), nil
	case <-ctx.Done():
		return nil, errNotSent
	}
}

// run sends batches until ctx ends. It returns when the last one is answered.
func (b *batcher) run(ctx context.Context) {
	defer func() { // wait for the batches in flight
		for range batchesInFlight {
			b.slots <- struct{}{}
		}
	}()
	var first *pending
	shared := false // the previous batch had several records
	for {
		if first == nil {
			if first = b.next(ctx); first == nil {
				return
			}
		}
		f := growingBatch{batch: []*pending{first}, size: len(first.record.Body)}
		b.fill(ctx, &f, shared)
		if !b.waitForSlot(ctx, &f) {
			finishAll(f.all(), errNotSent)
			return
		}
		first, shared = f.rest, len(f.batch) > 1
		go func() {
			release := sync.OnceFunc(func() { <-b.slots })
			defer release()
			b.send(ctx, f.batch, release)
		}()
	}
}

// growingBatch is a batch that can still grow.
type growingBatch struct {
	batch []*pending
	size  int      // of all bodies, in bytes
	rest  *pending // did not fit, and starts the next batch
}

func (f *growingBatch) full() bool {
	return f.rest != nil || len(f.batch) >= state.MaxBatchRecords || f.size >= state.MaxBatchBytes
}

func (f *growingBatch) add(p *pending) {
	if f.size+len(p.record.Body) > state.MaxBatchBytes {
		f.rest = p
		return
	}
	f.size += len(p.record.Body)
	f.batch = append(f.batch, p)
}

func (f *growingBatch) all() []*pending {
	if f.rest == nil {
		return f.batch
	}
	return append(f.batch, f.rest)
}

// next takes the next record from the queue. It returns nil if ctx ends first.
func (b *batcher) next(ctx context.Context) *pending {
	for {
		select {
		case p := <-b.queue:
			if b.take(p) {
				return p
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// take marks a record as taken. It returns false if its caller has given up.
func (b *batcher) take(p *pending) bool {
	b.bytes.Add(-int64(len(p.record.Body)))
	return p.phase.CompareAndSwap(recordWaiting, recordTaken)
}

// fill adds queued records to the batch. It also waits for more while other
// batches are in flight, or if the previous batch had several records: with a fast disk, nearly every
// record of a rollout would otherwise cost a log entry and an fsync of its own.
func (b *batcher) fill(ctx context.Context, f *growingBatch, shared bool) {
	b.drain(f)
	if len(b.slots) == 0 && !shared {
		return
	}
	gap := time.NewTicker(batchGap)
	defer gap.Stop()
	for closes, had := time.Now().Add(batchDelay), len(f.batch); !f.full(); {
		select {
		case p := <-b.queue:
			if b.take(p) {
				f.add(p)
			}
		case now := <-gap.C:
			waitedElsewhere := slices.ContainsFunc(f.batch, func(p *pending) bool { return p.forwarded })
			if len(f.batch) == had || !now.Before(closes) || waitedElsewhere {
				return
			}
			had = len(f.batch)
		case <-ctx.Done():
			return
		}
	}
}

// drain adds the records that are queued now.
func (b *batcher) drain(f *growingBatch) {
	for !f.full() {
		select {
		case p := <-b.queue:
			if b.take(p) {
				f.add(p)
			}
		default:
			return
		}
	}
}

// waitForSlot waits until another batch may be in flight, and keeps adding records
// meanwhile. It returns false if ctx ends first.
func (b *batcher) waitForSlot(ctx context.Context, f *growingBatch) bool {
	for {
		queue := b.queue
		if f.full() {
			queue = nil
		}
		select {
		case b.slots <- struct{}{}:
			return true
		case p := <-queue:
			if b.take(p) {
				f.add(p)
			}
		case <-ctx.Done():
			return false
		}
	}
}

// proposeBatched commits a record in a batch and returns its own result. This node
// has applied the record by then.
func (c *Cluster) proposeBatched(ctx context.Context, r state.Record) (state.Result, error) {
	p, err := c.batcher.add(r, false)
	if err != nil {
		return state.Result{}, err
	}
	return c.outcomeOf(ctx, p)
}

// outcomeOf waits for the answer to a record. If ctx ends while the record is still
// queued, it is never sent.
func (c *Cluster) outcomeOf(ctx context.Context, p *pending) (state.Result, error) {
	select {
	case o := <-p.answer:
		return o.result, o.err
	case <-ctx.Done():
	case <-c.done:
	}
	if p.phase.CompareAndSwap(recordWaiting, recordAbandoned) {
		return state.Result{}, errNotSent
	}
	return state.Result{}, indeterminate()
}

// sendBatch commits a batch on the leader, or forwards it there, and answers the
// callers.
func (c *Cluster) sendBatch(ctx context.Context, batch []*pending, done func()) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if c.IsLeader() {
		c.commitBatch(ctx, batch, done)
		return
	}
	own := batch[:0:0]
	for _, p := range batch {
		if p.forwarded {
			p.finish(state.Result{}, errNotSent)
		} else {
			own = append(own, p)
		}
	}
	if len(own) > 0 {
		c.forwardBatch(ctx, own, done)
	}
}

func (c *Cluster) commitBatch(ctx context.Context, batch []*pending, done func()) {
	entry, err := c.encodeBatch(batch)
	if err != nil {
		finishAll(batch, err)
		return
	}
	result, err := c.commit(ctx, entry, done)
	if err != nil {
		finishAll(batch, err)
		return
	}
	parts := result.Split()
	for i, p := range batch {
		if i < len(parts) {
			p.finish(parts[i], nil)
		} else { // the entry was applied before this node proposed it, as after a restart
			p.finish(state.Result{}, indeterminate())
		}
	}
}

func (c *Cluster) encodeBatch(batch []*pending) ([]byte, error) {
	b := state.Batch{Records: make([]state.Record, len(batch))}
	for i, p := range batch {
		b.Records[i] = p.record
	}
	return state.EncodeEntry(state.TypeBatch, c.cfg.Now(), b)
}

func (c *Cluster) forwardBatch(ctx context.Context, batch []*pending, done func()) {
	id, addr, ok := c.leaderElsewhere()
	if !ok {
		finishAll(batch, errNotSent)
		return
	}
	entry, err := c.encodeBatch(batch)
	if err != nil {
		finishAll(batch, err)
		return
	}
	a, err := c.exchange(ctx, id, addr, entry)
	done()
	if err == nil && (len(a.Records) != len(batch) || c.WaitApplied(ctx, a.lastIndex()) != nil) {
		err = indeterminate()
	}
	if err != nil {
		finishAll(batch, err)
		return
	}
	for i, p := range batch {
		p.finish(a.Records[i].outcome())
	}
}

// minWholeBatch is the number of records from which a forwarded batch becomes a log
// entry as it is, without decoding and regrouping.
const minWholeBatch = state.MaxBatchRecords / 4

// handleBatch commits a batch that another node forwarded, and returns the outcome
// of each record. Records of a small batch are merged into this node's own batches.
func (c *Cluster) handleBatch(ctx context.Context, entry []byte) (answer, error) {
	records, err := state.DecodeBatch(entry)
	if err != nil {
		return answer{}, err
	}
	if !c.IsLeader() {
		return answer{}, errNotSent
	}
	if len(records) >= minWholeBatch {
		return c.handleWhole(ctx, bytes.Clone(entry)) // Raft keeps the bytes after this call
	}
	return c.merge(ctx, records)
}

// handleWhole commits a forwarded batch as one log entry.
func (c *Cluster) handleWhole(ctx context.Context, entry []byte) (answer, error) {
	release, err := c.batcher.reserve(ctx, int64(len(entry)))
	if err != nil {
		return answer{}, err
	}
	defer release()
	result, err := c.commit(ctx, entry, release)
	if err != nil {
		return answer{}, err
	}
	parts := result.Split()
	a := answer{Records: make([]answer, len(parts))}
	for i := range parts {
		a.Records[i].Result = parts[i]
	}
	return a, nil
}

// merge adds forwarded records to this node's own batches.
func (c *Cluster) merge(ctx context.Context, records []state.Record) (a answer, err error) {
	waiting := make([]*pending, len(records))
	a.Records = make([]answer, len(records))
	for i, r := range records {
		if waiting[i], err = c.batcher.add(r, true); err != nil {
			a.Records[i].Error = wireError(err)
		}
	}
	for i, p := range waiting {
		if p == nil {
			continue
		}
		if a.Records[i].Result, err = c.outcomeOf(ctx, p); err != nil {
			a.Records[i].Error = wireError(err)
		}
	}
	return a, nil
}
