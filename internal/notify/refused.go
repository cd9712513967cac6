package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/telemetry"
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
)

var refusedKey = keyOf(&api.FleetEvent{Kind: KindRefused})

// pass tries to get past the first of events, whose delivery has failed with cause. It returns how many
// events are now delivered or set aside, or cause if the destination seems to be down.
func (r *relay) pass(ctx context.Context, events []api.FleetEvent, cause error) (int, error) {
	rec, first := r.record, r.notices(events[:1])
	if len(rec.Refused) >= maxRefused {
		return 0, cause
	}
	if r.sendOwn(ctx, r.refusal(slices.Concat(rec.Refused, first))) != nil {
		return r.overtake(ctx, events, cause)
	}
	if err := rec.save(); err != nil {
		return 0, err
	}
	if err := send(ctx, r.to, first); err == nil { // the destination has just come back
		r.delivered(events[0])
		return 1, nil
	}
	r.refuse(first, cause)
	return 1, nil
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
	r.cfg.Logger.Warn("event refused, later events pass", "to", r.to.Name(), "event", notices[0].ID, telemetry.KeyError, cause)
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
		r.logDelivery(&n.FleetEvent)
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
	summary := "this destination has not accepted " + strings.Join(names, ", ")
	if more := len(refused) - len(names); more > 0 {
		summary += fmt.Sprintf(" and %d more", more)
	}
	since := time.Now()
	if told, open := r.record.Unresolved[refusedKey]; open {
		since = told.OpenedAt
	}
	e := ownEvent(KindRefused, api.SeverityCritical, since, summary)
	e.Advice = "read each with redflag events show; the log of redflag notify has the answer of the destination"
	return e
}
