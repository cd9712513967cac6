package contentstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"redflag/internal/base/backoff"
)

// StallWatch ends a context with ErrStalled when a transfer makes no progress. It is safe for concurrent use.
type StallWatch struct {
	moved  atomic.Pointer[time.Time]
	cancel context.CancelCauseFunc
	disarm context.CancelFunc
}

// WatchStall returns a context that is cancelled if Moved is not called for the duration that patience returns. It
// calls patience again before it cancels, because the link may have become slower. The caller must call Stop.
func WatchStall(ctx context.Context, patience func() time.Duration) (context.Context, *StallWatch) {
	return watchStall(ctx, patience, nil)
}

// watchStall is like WatchStall, but if stalled is not nil, it calls stalled first, and cancels the context only if
// that returns an error.
func watchStall(ctx context.Context, patience func() time.Duration, stalled func(context.Context) error) (context.Context, *StallWatch) {
	ctx, cancel := context.WithCancelCause(ctx)
	armed, disarm := context.WithCancel(ctx)
	w := &StallWatch{cancel: cancel, disarm: disarm}
	w.Moved()
	go w.run(armed, patience, stalled)
	return ctx, w
}

func (w *StallWatch) run(ctx context.Context, patience func() time.Duration, stalled func(context.Context) error) {
	for ctx.Err() == nil {
		moved := w.moved.Load()
		if left := patience() - time.Since(*moved); left > 0 {
			backoff.Sleep(ctx, left)
			continue
		}
		if stalled == nil {
			w.cancel(ErrStalled)
			return
		}
		err := stalled(ctx)
		if err != nil && w.moved.Load() == moved {
			w.cancel(fmt.Errorf("%w: %w", ErrStalled, err))
		}
		w.Moved()
	}
}

// Moved records that the transfer has made progress, which restarts the timeout.
func (w *StallWatch) Moved() { w.moved.Store(new(time.Now())) }

// Disarm stops watching for stalls, without cancelling the context.
func (w *StallWatch) Disarm() { w.disarm() }

// Stop ends the watch and its context.
func (w *StallWatch) Stop() { w.cancel(nil) }
