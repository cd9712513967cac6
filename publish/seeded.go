package publish

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// seedPatience is how long WaitSeeded waits while no further node completes the payload.
	seedPatience = time.Minute
	// deadPatience is how long WaitSeeded waits while none of the nodes that lack the payload answers.
	deadPatience = 5 * time.Second
)

// WaitSeeded waits until every live node has the whole payload. It calls tell, if
// not nil, with the number of nodes that have it. After a minute without progress
// it returns the nodes that lack it: they continue on their own. It waits only five seconds for
// nodes that do not answer, and not at all for those that fetch on demand. A caller who reads only a scope sees no
// nodes, and does not wait.
func WaitSeeded(ctx context.Context, client *api.Client, a api.Artifact, tell func(done, total int64)) (missing []string, err error) {
	if readsScope(ctx, client) {
		return nil, nil
	}
	most, progressed, answered := -1, time.Now(), time.Now()
	for {
		var all []api.Health
		err := client.Do(ctx, http.MethodGet, "/v1/cluster/health", nil, &all)
		if err != nil && api.CodeOf(err) != api.CodeUnavailable {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(h api.Health) bool { return h.OnDemand && !slices.Contains(h.Seeding, a.InfoHash) })
		missing = missing[:0]
		done := 0
		if len(all) == 0 {
			answered = time.Now()
		}
		for _, h := range all {
			if slices.Contains(h.Seeding, a.InfoHash) {
				done++
				continue
			}
			missing = append(missing, h.Node)
			if h.Answered() {
				answered = time.Now()
			}
		}
		if tell != nil && len(all) > 0 {
			tell(int64(done), int64(len(all)))
		}
		if len(all) > 0 && len(missing) == 0 {
			return nil, nil
		}
		if done > most {
			most, progressed = done, time.Now()
		}
		if time.Since(progressed) > seedPatience || time.Since(answered) > deadPatience {
			return missing, nil
		}
		if !backoff.Sleep(ctx, 250*time.Millisecond) {
			return missing, ctx.Err()
		}
	}
}
