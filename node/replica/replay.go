package replica

import (
	"context"
	"net/http"
	"time"

	"redflag/node/web"
)

// replayWait is how long a node that has just begun to serve holds requests. Agents wait longer for an
// answer.
const replayWait = 10 * time.Second

// AfterReplay holds the first requests of a node until it has applied what was committed before its
// start. It would have to refuse them otherwise, and all their agents would come again.
func (rp *Replica) AfterReplay(startedAt time.Time, h web.Handler) web.Handler {
	until := time.Now().Add(replayWait)
	return func(r *http.Request) (any, error) {
		if time.Now().Before(until) {
			ctx, cancel := context.WithDeadline(r.Context(), until)
			_ = rp.Follow(ctx, replayWait, func() bool { return rp.State().LastTick().After(startedAt) }) // h refuses if the state is too old
			cancel()
		}
		return h(r)
	}
}
