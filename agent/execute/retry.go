package execute

import (
	"context"
	"errors"
	"time"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
)

// progressError wraps a failure after some data had arrived. The network timeout starts
// again.
type progressError struct{ err error }

func (e *progressError) Error() string { return e.err.Error() }
func (e *progressError) Unwrap() error { return e.err }

// quickRetries is how long the pauses stay short, because most outages are.
const quickRetries = 3 * time.Minute

func (e *Executor) setRetrying(t *task, retrying bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t.retrying = retrying
}

// retry repeats op while this may help: for networkTimeout after a network error, and for
// staleNodeTimeout if the node may not have caught up.
func (e *Executor) retry(ctx context.Context, t *task, op func() error) error {
	e.setRetrying(t, true)
	defer e.setRetrying(t, false)
	wait := backoff.Backoff{Base: e.retryBase, Limit: retryLimit}
	since := time.Now()
	for {
		err := op()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, moved := errors.AsType[*progressError](err); moved {
			since = time.Now()
			wait.Reset()
		}
		pauseFor := wait.Next()
		if time.Since(since) < quickRetries {
			pauseFor = min(pauseFor, 4*e.retryBase)
		}
		if time.Since(since)+pauseFor > e.retryTime(err) {
			return err
		}
		t.log.Warn("command will be retried", "wait", pauseFor.Round(time.Millisecond).String(), telemetry.KeyError, err)
		if !backoff.Sleep(ctx, pauseFor) {
			return context.Cause(ctx)
		}
	}
}

// retryTime returns how long to retry after err; zero means not at all.
func (e *Executor) retryTime(err error) time.Duration {
	switch {
	case install.ClassOf(err) == api.ErrorNetwork:
		return e.networkTimeout
	case nodeMayLag(err):
		return e.staleNodeTimeout
	default:
		return 0
	}
}
