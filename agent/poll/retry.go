package poll

import (
	"math/rand/v2"
	"time"

	"redflag/agent/nodes"
	"redflag/api"
	"redflag/internal/backoff"
)

const (
	pollRetryBase  = time.Second
	pollRetryLimit = time.Minute
	// An agent counts as refused after refusals denials that span refusedAfter. Each attempt costs a handshake
	// with every node, so its waits then double from refusedBase to refusedLimit.
	refusals     = 3
	refusedAfter = 30 * time.Second
	refusedBase  = time.Hour
	refusedLimit = 12 * time.Hour
)

// retries chooses the waits after polls that have failed in a row. The zero value is ready.
type retries struct {
	wait         backoff.Backoff
	denials      int
	firstDenial  time.Time
	refusedSleep time.Duration
}

// next returns the wait after a failure. usual is the agent's poll interval, or 0 if it has work.
func (r *retries) next(err error, usual time.Duration) time.Duration {
	if api.CodeOf(err) == api.CodeDenied {
		if r.denials++; r.denials == 1 {
			r.firstDenial = time.Now()
		}
	}
	if r.denials >= refusals && time.Since(r.firstDenial) >= refusedAfter { // whatever the later errors, until a poll succeeds
		r.refusedSleep = min(max(2*r.refusedSleep, refusedBase), refusedLimit)
		return r.refusedSleep*3/4 + rand.N(r.refusedSleep/2)
	}
	r.wait.Base, r.wait.Limit = pollRetryBase, max(pollRetryLimit, usual)
	return max(r.wait.Next(), nodes.RetryAfter(err))
}
