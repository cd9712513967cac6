package notify

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// checkInEvery is the least time between two equal check-ins.
const checkInEvery = 10 * time.Minute

// checkIn tells the cluster whether a poll has passed all events on. The cluster opens an event when no poll has for a
// day.
func (n *Notifier) checkIn(ctx context.Context, c *api.Client, failure error) {
	if !slices.ContainsFunc(n.relays, func(r *relay) bool { return r.read != nil }) {
		return
	}
	says := n.describe(failure).Encode()
	if says == n.said && time.Since(n.saidAt).Abs() < checkInEvery {
		return
	}
	err := c.Do(ctx, http.MethodGet, "/v1/events?state=open&limit=1&"+says, nil, &api.EventList{})
	if err == nil {
		n.said = says
		n.saidAt = time.Now().UTC()
	} else if ctx.Err() == nil {
		n.cfg.Logger.Warn("the cluster has not recorded that this notifier runs", telemetry.KeyError, err)
	}
}

// describe returns the parameters of a check-in.
func (n *Notifier) describe(failure error) url.Values {
	says := url.Values{"notifier": {"ok"}}
	if failure != nil {
		says.Set("notifier", "failing")
	}
	if name := ownName(); name != "" {
		says.Set("computer", name)
	}
	for _, r := range n.relays {
		if !r.hasPartner() {
			continue
		}
		says.Set("partner", n.cfg.Partner)
		says.Set("standby", strconv.FormatBool(n.cfg.Standby))
		own := r.receipt()
		says.Set("mailed", fmt.Sprintf("%d.%d.%d.%s", own.Start, own.Seq, own.Reminded, own.To))
	}
	return says
}

// SignOff tells the cluster that the notifier with the credential of c is gone for good.
func SignOff(ctx context.Context, c *api.Client) error {
	return c.Do(ctx, http.MethodGet, "/v1/events?state=open&limit=1&notifier=gone", nil, &api.EventList{})
}
