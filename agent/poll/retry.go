package poll

import (
	"errors"
	"math/rand/v2"
	"time"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	pollRetryBase  = time.Second
	pollRetryLimit = time.Minute
	// Each attempt of a denied agent costs a handshake with every node. An operator may be about to admit it, so it
	// waits for a deniedShare of the time since the first denial, up to deniedLimit.
	deniedShare = 5
	deniedLimit = 12 * time.Hour
	// A revocation is final. Once nodes have said so for revokedAfter, the agent waits at least revokedWait.
	revokedAfter = 30 * time.Second
	revokedWait  = 6 * time.Hour
)

// retries chooses the waits after polls that have failed in a row. The zero value is ready.
type retries struct {
	wait   backoff.Backoff
	denied time.Time // since when polls are denied
	// revoked stays set after other failures: a node that refuses a connection may also just close it.
	revoked bool
}

// next returns the wait after a failure. usual is the agent's poll interval, or 0 if it has work.
func (r *retries) next(err error, usual time.Duration) time.Duration {
	r.wait.Base, r.wait.Limit = pollRetryBase, max(pollRetryLimit, usual)
	wait := max(r.wait.Next(), nodes.RetryAfter(err))
	if api.CodeOf(err) != api.CodeDenied && !r.revoked {
		return wait
	}
	if r.denied.IsZero() {
		r.denied = time.Now()
	}
	since := time.Since(r.denied)
	least := since / deniedShare
	if _, revoked := errors.AsType[nodes.RevokedError](err); r.revoked || revoked && since >= revokedAfter {
		r.revoked = true
		least = max(least, revokedWait)
	}
	least = min(least, deniedLimit)
	return max(wait, least*3/4+rand.N(least/2+1))
}
