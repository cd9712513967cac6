package fetch

import (
	"context"
	"errors"
	"time"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// RetryLimits say how long a job repeats a request that fails.
type RetryLimits struct {
	// Network is how long a job keeps trying without receiving a byte.
	Network time.Duration
	// StaleNode is how long it keeps trying if a node serves older metadata than the agent has seen: the node may not have
	// caught up yet.
	StaleNode time.Duration
	// FirstPause is the time before the first retry. The pauses then grow up to retryLimit.
	FirstPause time.Duration
}

// NewRetryLimits returns the usual limits for an agent with this network timeout.
func NewRetryLimits(network time.Duration) *RetryLimits {
	return &RetryLimits{Network: network, StaleNode: 5 * time.Second, FirstPause: time.Second}
}

// retryLimit is the longest pause between two tries.
const retryLimit = time.Minute

// progressError wraps a failure after some data had arrived. The network timeout starts
// again.
type progressError struct{ err error }

func (e *progressError) Error() string { return e.err.Error() }
func (e *progressError) Unwrap() error { return e.err }

// quickRetries is how long the pauses stay short, because most outages are.
const quickRetries = 3 * time.Minute

// Retry repeats op while a retry may help. After a network error, it retries for RetryLimits.Network. If the node may not have
// the newest metadata yet, it retries for RetryLimits.StaleNode.
func (j *Job) Retry(ctx context.Context, op func() error) error {
	j.locked(func() { j.retrying = true })
	defer j.locked(func() { j.retrying = false })
	limits := j.fetcher.cfg.Retry
	wait := backoff.Backoff{Base: limits.FirstPause, Limit: retryLimit}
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
			pauseFor = min(pauseFor, 4*limits.FirstPause)
		}
		if time.Since(since)+pauseFor > limits.retryTime(err) {
			return err
		}
		j.log.Warn("command will be retried", "wait", pauseFor.Round(time.Millisecond).String(), telemetry.KeyError, err)
		if !backoff.Sleep(ctx, pauseFor) {
			return context.Cause(ctx)
		}
	}
}

// retryTime returns how long to retry after err; zero means not at all.
func (l *RetryLimits) retryTime(err error) time.Duration {
	switch {
	case install.ClassOf(err) == api.ErrorNetwork:
		return l.Network
	case nodeMayLag(err):
		return l.StaleNode
	default:
		return 0
	}
}

// nodeMayLag reports whether err may only mean that the node has not received the newest
// metadata yet.
func nodeMayLag(err error) bool {
	return errors.Is(err, trust.ErrRollback) || errors.Is(err, trust.ErrUnknownTarget)
}
