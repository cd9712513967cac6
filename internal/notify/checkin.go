package notify

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/telemetry"
)

// checkInEvery is the least time between two equal check-ins.
const checkInEvery = 10 * time.Minute

// checkIn tells the cluster whether a poll has passed all events on. The cluster opens an event when no poll has for a
// day. Nodes up to 1.0.0 ignore it.
func (n *Notifier) checkIn(ctx context.Context, c *api.Client, failure error) {
	if !slices.ContainsFunc(n.relays, func(r *relay) bool { return r.read != nil }) {
		return
	}
	says := "ok"
	if failure != nil {
		says = "failing"
	}
	if says == n.said && time.Since(n.saidAt).Abs() < checkInEvery {
		return
	}
	err := c.Do(ctx, http.MethodGet, "/v1/events?state=open&limit=1&notifier="+says, nil, &api.EventList{})
	if err == nil {
		n.said = says
		n.saidAt = time.Now().UTC()
	} else if ctx.Err() == nil {
		n.cfg.Logger.Warn("the cluster has not recorded that this notifier runs", telemetry.KeyError, err)
	}
}
