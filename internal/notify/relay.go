package notify

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// rewindAfter is how long a node may be behind the record before the record is rewound to match its feed.
const rewindAfter = 10 * time.Minute

var errBehind = errors.New("the node's events end before those that were passed on: it is behind, or was restored from a backup")

// relay passes events on to one destination.
type relay struct {
	cfg     *Config
	to      Destination
	record  *record
	summary *Notice // not yet accepted
	// pollsAgain means that another poll follows soon. gathered counts the polls for which news have waited for it.
	pollsAgain bool
	gathered   int
	// polledAt is when Run has last begun a poll, and workedAt when a poll has last succeeded.
	polledAt, workedAt time.Time
	mailServer         serverCheck
	pollState
}

// pollState is what has happened in the current poll.
type pollState struct {
	read   *api.EventList // the cluster's unresolved events; nil if they could not be read
	down   bool           // a delivery has failed
	alarms int            // how often pass has delivered KindRefused
}

func (r *relay) poll(ctx context.Context, c *api.Client) error {
	rec := r.record
	unresolved, err := Read(ctx, c, 0, api.EventUnresolved, api.SeverityInfo)
	if err != nil {
		return r.unreachable(ctx, err)
	}
	if unresolved.Cluster != rec.Cluster {
		if err := r.endExcept(ctx, nil); err != nil {
			return err
		}
		if err := r.tellRefused(ctx, nil); err != nil { // the event is opened again for the new cluster
			r.cfg.Logger.Warn("event not resolved", "to", r.to.Name(), "kind", string(KindRefused), telemetry.KeyError, err)
		}
		rec.Cluster, rec.Start, rec.Seq = unresolved.Cluster, unresolved.Seq, 0
	}
	if err := r.checkPosition(unresolved.Seq); err != nil {
		return r.unreachable(ctx, err)
	}
	news, err := Read(ctx, c, rec.Seq, "", api.SeverityInfo)
	if err != nil {
		return r.unreachable(ctx, err)
	}
	r.read = &unresolved
	rec.FailingSince = time.Time{}
	r.dropExpired(news.Items)
	// Send nothing if the record cannot be written: otherwise every run would send the same events again.
	if err := rec.save(); err != nil {
		return err
	}
	// The unresolved events can be compared with the record if no node was behind and nothing is new.
	if len(news.Items) == 0 {
		rec.NewsSince = time.Time{}
	}
	if len(news.Items) == 0 && rec.Seq <= unresolved.Seq && unresolved.Seq <= news.Seq {
		return r.endExcept(ctx, unresolved.Items)
	}
	if len(news.Items) == 0 {
		return nil
	}
	last := news.Items[len(news.Items)-1].Seq
	left := r.withoutPartners(ctx, c, slices.DeleteFunc(news.Items, r.unwanted))
	due := r.byIncident(left, unresolved.Items)
	if r.standsBy(&rec.NewsSince, left) || r.gathers(due) {
		return nil
	}
	if err := r.deliver(ctx, due); err != nil {
		return err
	}
	r.gathered = 0
	rec.Seq = last
	rec.NewsSince = time.Time{}
	return nil
}

// checkPosition returns errBehind if the feed ends before the recorded position. Once this has lasted
// for rewindAfter, the record starts again at the end of the feed.
func (r *relay) checkPosition(end uint64) error {
	rec := r.record
	if end < max(rec.Seq, rec.Start) {
		if rec.BehindSince.IsZero() {
			rec.BehindSince = time.Now().UTC()
		}
		if time.Since(rec.BehindSince) < rewindAfter {
			return errBehind
		}
		r.cfg.Logger.Warn("the events have gone back, starting again", "to", r.to.Name(), "seq", end)
		rec.Start, rec.Seq = min(rec.Start, end), min(rec.Seq, end)
	}
	rec.BehindSince = time.Time{}
	return nil
}

// unwanted reports whether an event is not severe enough, or was resolved before the first poll.
func (r *relay) unwanted(e api.FleetEvent) bool {
	_, delivered := r.record.Unresolved[keyOf(&e)]
	return !delivered && !r.record.isRefused(e) && (e.Severity.Rank() < r.cfg.Severity.Rank() || e.State == api.EventResolved && e.Seq <= r.record.Start)
}

// deliver sends events in order, and writes the record after each batch. It stops at a failure, which
// usually means that the destination is down. Only after several such polls does it look for an event
// that the destination refuses: see refused.go.
func (r *relay) deliver(ctx context.Context, events []api.FleetEvent) error {
	rec, size := r.record, r.to.Batch()
	searching := rec.Failures%searchEvery == searchEvery-1
	if searching {
		size = 1
	}
	for len(events) > 0 {
		if rec.isRefused(events[0]) { // this version waits in the place of the earlier one
			rec.setAside(r.notices(events[:1]))
			events = events[1:]
			continue
		}
		batch := events[:min(size, len(events))]
		if i := slices.IndexFunc(batch, rec.isRefused); i >= 0 {
			batch = batch[:i]
		}
		done, err := len(batch), send(ctx, r.to, r.notices(batch))
		switch {
		case err == nil:
			r.delivered(batch...)
			size = min(2*size, r.to.Batch())
		case searching && len(batch) > 1:
			size = 1
			continue
		case searching:
			done, err = r.pass(ctx, events, err)
			size = 1
		}
		if err != nil {
			if r.down = true; ctx.Err() == nil {
				rec.Failures++
			}
			return err
		}
		events, rec.Failures = events[done:], 0
		if err := rec.save(); err != nil {
			return err
		}
	}
	rec.Failures = 0
	return nil
}

// delivered notes events that the destination has accepted. The caller saves the record.
func (r *relay) delivered(events ...api.FleetEvent) {
	for i := range events {
		r.record.note(&events[i])
		r.told(&events[i])
	}
}

// told logs a delivery, and notes its time.
func (r *relay) told(e *api.FleetEvent) {
	r.record.noteTold(e)
	r.cfg.Logger.Info("event passed on", "to", r.to.Name(), "event", e.ID, "kind", string(e.Kind), "state", string(e.State))
}

func (r *relay) notices(events []api.FleetEvent) []Notice {
	out := make([]Notice, len(events))
	for i, e := range events {
		_, delivered := r.record.Unresolved[keyOf(&e)]
		out[i] = Notice{FleetEvent: e, Cluster: r.record.Cluster, Update: delivered}
	}
	return out
}

// endExcept updates the record with the current text of the cluster's unresolved events, and resolves all other
// delivered or refused events: KindUnreachable, and those that a restored backup does not have.
func (r *relay) endExcept(ctx context.Context, unresolved []api.FleetEvent) error {
	gone := maps.Clone(r.record.Unresolved)
	delete(gone, refusedKey) // tellRefused resolves it
	for _, n := range r.record.Refused {
		if n.State != api.EventResolved {
			gone[keyOf(&n.FleetEvent)] = n.FleetEvent
		}
	}
	var due []api.FleetEvent
	for _, e := range unresolved {
		if _, known := gone[keyOf(&e)]; known && !r.record.isRefused(e) {
			r.record.note(&e)
		} else if !r.unwanted(e) { // the event is refused or open again after a restore, or Config.Severity was lowered
			due = append(due, e)
		}
		delete(gone, keyOf(&e))
	}
	for _, key := range slices.Sorted(maps.Keys(gone)) {
		due = append(due, resolved(gone[key]))
	}
	return r.deliver(ctx, r.byIncident(due, unresolved))
}

func ownEvent(kind api.EventKind, severity api.Severity, since time.Time, summary string) api.FleetEvent {
	return api.FleetEvent{Kind: kind, Severity: severity, State: api.EventOpen, Summary: summary, OpenedAt: since.UTC(), ChangedAt: time.Now().UTC()}
}

func resolved(e api.FleetEvent) api.FleetEvent {
	e.State, e.Advice, e.ResolvedAt = api.EventResolved, "", time.Now().UTC()
	e.ChangedAt = e.ResolvedAt
	return e
}
