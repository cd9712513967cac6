package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
)

// An error does not say whether a destination is down or refuses one event: curl exits with 22 for both.
// So an event counts as refused only when the destination has accepted something else. The event
// KindRefused is offered first, because it cannot put the cluster's events out of order.
const (
	// searchEvery is the number of failed polls after which KindRefused is offered.
	searchEvery = 3
	// overtakeEvery is the number of failed polls after which a later event is offered too. It is a multiple of
	// searchEvery, and large: a destination that comes back at this very moment gets that event too early.
	overtakeEvery = 7 * searchEvery
	// maxRefused keeps the record below maxRecord. With more refused events, later ones wait in the feed.
	maxRefused = 5000
	// maxNamed is the number of events that KindRefused names.
	maxNamed = 10
	// scanAfter is how often one poll sends KindRefused before it offers later events instead.
	scanAfter = 2
	// maxAlarms is how often one poll may send KindRefused to get past events. tellRefused may add one update.
	maxAlarms = 4
	// dropAfter is how long a refused event is kept after it was resolved.
	dropAfter = 7 * 24 * time.Hour
)

var refusedKey = keyOf(&api.FleetEvent{Kind: KindRefused})

// pass tries to get past the first of events, whose delivery has failed with cause. It returns how many
// events are now delivered or set aside, or cause if the destination seems to be down.
func (r *relay) pass(ctx context.Context, events []api.FleetEvent, cause error) (int, error) {
	rec, failed := r.record, 1
	if len(rec.Refused) >= maxRefused {
		return 0, cause
	}
	if r.alarms >= scanAfter {
		var accepted bool
		if failed, accepted = r.scan(ctx, events); accepted {
			r.sendOrRefuse(ctx, events[:failed], cause)
			r.delivered(events[failed])
			return failed + 1, nil
		}
	}
	if r.alarms >= maxAlarms {
		return 0, cause
	}
	fresh := slices.DeleteFunc(slices.Clone(events[:failed]), rec.isRefused)
	if r.sendOwn(ctx, r.refusal(slices.Concat(rec.Refused, r.notices(fresh)))) != nil {
		return r.overtake(ctx, events, cause)
	}
	r.alarms++
	if err := rec.save(); err != nil {
		return 0, err
	}
	r.sendOrRefuse(ctx, events[:failed], cause)
	return failed, nil
}

// scan offers the events after the first, one by one, until the destination accepts one. It returns how many
// events at the start are undelivered, and whether the next was accepted. It starts no attempt after
// deliveryTimeout, so that a destination that hangs does not hold up the poll for each event.
func (r *relay) scan(ctx context.Context, events []api.FleetEvent) (failed int, accepted bool) {
	rec, start := r.record, time.Now()
	seen := map[string]bool{keyOf(&events[0]): true}
	for failed = 1; failed < min(len(events), maxRefused-len(rec.Refused)); failed++ {
		e := events[failed]
		if seen[keyOf(&e)] || time.Since(start) >= deliveryTimeout {
			break
		}
		seen[keyOf(&e)] = true
		if !rec.isRefused(e) && send(ctx, r.to, r.notices(events[failed:failed+1])) == nil {
			return failed, true
		}
	}
	return failed, false
}

// sendOrRefuse tries failed events again after the destination has accepted something else, because it may
// have just come back. It sets aside those that fail again.
func (r *relay) sendOrRefuse(ctx context.Context, events []api.FleetEvent, cause error) {
	for i, e := range events {
		switch n := r.notices(events[i : i+1]); {
		case r.record.isRefused(e):
			r.record.setAside(n)
		case send(ctx, r.to, n) == nil:
			r.delivered(e)
		default:
			r.refuse(n, cause)
		}
	}
}

// overtake offers one later event, another one each time, to a destination that may refuse KindRefused too.
// If the destination accepts it, the events before it are set aside.
func (r *relay) overtake(ctx context.Context, events []api.FleetEvent, cause error) (int, error) {
	rec := r.record
	failures, choices := rec.Failures+1, min(len(events)-1, maxRefused-len(rec.Refused))
	if failures%overtakeEvery != 0 || choices < 1 {
		return 0, cause
	}
	i := 1 + (failures/overtakeEvery-1)%choices
	later := events[i]
	waits := rec.isRefused(later) || slices.ContainsFunc(events[:i], func(e api.FleetEvent) bool { return keyOf(&e) == keyOf(&later) })
	if waits || send(ctx, r.to, r.notices(events[i:i+1])) != nil {
		return 0, cause
	}
	r.refuse(r.notices(events[:i]), cause)
	r.delivered(later)
	return i + 1, nil
}

func (r *relay) refuse(notices []Notice, cause error) {
	r.record.setAside(notices)
	r.cfg.Logger.Warn("event refused, later events are still sent", "to", r.to.Name(), "event", notices[0].ID, telemetry.KeyError, cause)
}

// expired reports whether an event was resolved more than dropAfter ago.
func expired(e *api.FleetEvent) bool {
	return e.State == api.EventResolved && !e.ResolvedAt.IsZero() && time.Since(e.ResolvedAt) > dropAfter
}

// dropExpired gives up on refused events that have expired. It also looks at the waiting events: while
// Refused is full, a resolution can be stuck in the feed.
func (r *relay) dropExpired(waiting []api.FleetEvent) {
	rec := r.record
	for _, e := range waiting {
		if !expired(&e) {
			continue
		}
		if i := rec.refusedAt(&e); i >= 0 {
			rec.Refused[i].FleetEvent = e
		}
	}
	rec.Refused = slices.DeleteFunc(rec.Refused, func(n Notice) bool {
		if !expired(&n.FleetEvent) {
			return false
		}
		r.cfg.Logger.Warn("refused event dropped, it was resolved over a week ago", "to", r.to.Name(), "event", n.ID, "kind", string(n.Kind))
		return true
	})
}

// retryRefused sends refused events until one fails, which then goes to the end of the line. So a poll costs
// one failed attempt, however many events wait.
func (r *relay) retryRefused(ctx context.Context) (err error) {
	if r.down {
		return nil
	}
	rec := r.record
	for len(rec.Refused) > 0 {
		if err := rec.save(); err != nil { // a record that cannot be written would repeat each delivery
			return err
		}
		n := rec.Refused[0]
		rec.Refused = rec.Refused[1:]
		if err = send(ctx, r.to, []Notice{n}); err != nil {
			rec.Refused = append(rec.Refused, n)
			break
		}
		if n.State != api.EventResolved {
			rec.Unresolved[keyOf(&n.FleetEvent)] = n.FleetEvent
		}
		r.told(&n.FleetEvent)
	}
	return errors.Join(err, r.tellRefused(ctx, rec.Refused))
}

// tellRefused opens, updates or resolves KindRefused, unless the destination knows that these events are refused.
func (r *relay) tellRefused(ctx context.Context, refused []Notice) error {
	told, open := r.record.Unresolved[refusedKey]
	e := resolved(told)
	if len(refused) > 0 {
		e = r.refusal(refused)
	}
	if len(refused) == 0 && !open || len(refused) > 0 && e.Summary == told.Summary {
		return nil
	}
	if err := r.record.save(); err != nil {
		return err
	}
	return r.sendOwn(ctx, e)
}

// sendOwn delivers KindRefused, which never waits in line with other events.
func (r *relay) sendOwn(ctx context.Context, e api.FleetEvent) error {
	err := send(ctx, r.to, r.notices([]api.FleetEvent{e}))
	if err == nil {
		r.delivered(e)
	}
	return err
}

// refusal returns the event KindRefused. It quotes neither the events nor the destination's answer, because the
// destination would refuse that text again.
func (r *relay) refusal(refused []Notice) api.FleetEvent {
	var names []string
	newest := slices.SortedFunc(slices.Values(refused), func(a, b Notice) int { return cmp.Compare(b.ID, a.ID) })
	for _, n := range newest[:min(len(newest), maxNamed)] {
		if n.ID == 0 {
			names = append(names, string(n.Kind))
		} else {
			names = append(names, fmt.Sprintf("event %d (%s)", n.ID, n.Severity))
		}
	}
	summary := "this destination has not accepted " + text.Some(names, len(refused), maxNamed)
	since := time.Now()
	if told, open := r.record.Unresolved[refusedKey]; open {
		since = told.OpenedAt
	}
	e := ownEvent(KindRefused, api.SeverityCritical, since, summary)
	e.Advice = "read each with redflag events show; the log of redflag notify has the answer of the destination"
	return e
}
