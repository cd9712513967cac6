package rebuild

import (
	"context"
	"io"
	"sync/atomic"
	"time"
)

// A rebuild ends once it has moved no byte for stallTime, which is counted in steps of stallStep.
//
// It has no other time limit, because a slow machine would then pay for the delta and for the whole file. Its work is
// bounded all the same: by the lengths of the delta and of the result, and by maxParts for the programs that start.
const (
	stallTime = 10 * time.Minute
	stallStep = 10 * time.Second
)

// progress notes that a rebuild has moved bytes. It is safe for concurrent use.
type progress struct{ moved atomic.Bool }

// Write implements io.Writer.
func (p *progress) Write(b []byte) (int, error) {
	p.moved.Store(true)
	return len(b), nil
}

// of returns a writer that passes its bytes to w, and counts them as progress.
func (p *progress) of(w io.Writer) io.Writer { return io.MultiWriter(w, p) }

// watchProgress returns a context that ends with ErrTooSlow once p has seen no byte for stallTime. The time during
// which the whole process is frozen counts as one step.
func watchProgress(ctx context.Context, p *progress) (_ context.Context, stop func()) {
	idle := time.Duration(0)
	return watch(ctx, stallStep, func() error {
		idle += stallStep
		if p.moved.Swap(false) {
			idle = 0
		}
		if idle >= stallTime {
			return ErrTooSlow
		}
		return nil
	})
}

// watch returns a context that ends with the first error of check, which it calls at an interval.
func watch(ctx context.Context, interval time.Duration, check func() error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if err := check(); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
	}
}

// interruptible is a reader that fails once ctx has ended. It stops a patch that is read without giving any output.
type interruptible struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (i interruptible) Read(p []byte) (int, error) {
	if err := context.Cause(i.ctx); err != nil {
		return 0, err
	}
	return i.r.Read(p)
}
