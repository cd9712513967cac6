package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"redflag/api"
)

// newCauseAfter is the least time before KindUnreachable is sent again because its cause has changed.
const newCauseAfter = time.Hour

var unreachableKey = keyOf(&api.FleetEvent{Kind: KindUnreachable})

// unreachable tells the destination when polls have failed for too long: a cluster without a
// majority cannot record such an event itself. It returns cause.
func (r *relay) unreachable(ctx context.Context, cause error) error {
	rec := r.record
	if ctx.Err() != nil {
		return cause
	}
	if rec.FailingSince.IsZero() {
		rec.FailingSince = time.Now().UTC()
	}
	if r.cfg.UnreachableAfter <= 0 || time.Since(rec.FailingSince) < r.cfg.UnreachableAfter {
		return cause
	}
	e := ownEvent(KindUnreachable, api.SeverityCritical, rec.FailingSince, fmt.Sprintf("the events of the cluster cannot be read: %.300s", cause.Error()))
	e.Advice = remedyFor(cause)
	told, open := rec.Unresolved[unreachableKey]
	if open && (told.Advice == e.Advice || time.Since(rec.Told[unreachableKey]) < newCauseAfter) {
		return cause
	}
	return errors.Join(cause, r.deliver(ctx, []api.FleetEvent{e}))
}

// longestPause is the time without a poll, beyond Config.Interval, from which the computer counts as having slept.
const longestPause = 15 * time.Minute

// forgetFailuresBeforeSleep starts the wait for KindUnreachable again if the computer has slept or was off. A laptop often
// has no network for its last poll on Friday and its first on Monday, which says nothing about the time between.
func (r *relay) forgetFailuresBeforeSleep() {
	last := cmp.Or(r.polledAt, r.record.FailingSince)
	r.polledAt = time.Now().UTC() // without the monotonic clock, which stands still in sleep
	_, isTold := r.record.Unresolved[unreachableKey]
	if !isTold && r.polledAt.Sub(last) > r.cfg.Interval+longestPause {
		r.record.FailingSince = time.Time{}
	}
}

// remedyFor says what to do about a poll that has failed.
func remedyFor(cause error) string {
	switch api.CodeOf(cause) {
	case api.CodeUnauthenticated, api.CodeDenied:
		return "renew the credential of redflag notify, which the nodes refuse: redflag keys renew; if that does not extend it: redflag operator renew NAME --out FILE"
	case api.CodeUnavailable:
		return "start the nodes (RedFlag servers) that are down: systemctl start redflag-node; if they run, check the network"
	default:
		return "check the nodes, and the credential of redflag notify: redflag health"
	}
}
