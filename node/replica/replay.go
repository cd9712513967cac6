package replica

import (
	"context"
	"net/http"
	"time"

	"redflag/node/web"
)

// replayWait is how long a node holds requests after it has begun to serve. It is shorter than the time that
// agents wait for an answer.
const replayWait = 10 * time.Second

// AfterReplay holds a node's first requests until the node has applied the entries committed before it
// started. Otherwise the node would have to refuse these requests, and all their agents would retry.
func (rp *Replica) AfterReplay(startedAt time.Time, h web.Handler) web.Handler {
	until := time.Now().Add(replayWait)
	return func(r *http.Request) (any, error) {
		if time.Now().Before(until) {
			ctx, cancel := context.WithDeadline(r.Context(), until)
			_ = rp.Await(ctx, func() bool { return rp.replayed(startedAt) }) // h copes with a state that is too old
			cancel()
		}
		return h(r)
	}
}

// replayed reports whether the node has applied a Tick that the leader made after startedAt. This node's clock may
// be ahead, and the next Tick is far off. So a slightly older Tick counts if it has arrived since the start, and
// nothing is known to follow it.
func (rp *Replica) replayed(startedAt time.Time) bool {
	tick := rp.State().LastTick()
	if tick.After(startedAt) {
		return true
	}
	st := rp.Cluster.Status()
	return startedAt.Sub(tick) < replayWait && rp.Cluster.Stale() <= MaxStale && st.AppliedIndex >= st.CommitIndex
}
