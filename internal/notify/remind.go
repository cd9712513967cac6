package notify

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"redflag/api"
)

// repeatEvery is the time after which an open critical event is passed on again.
const repeatEvery = 7 * 24 * time.Hour

// remind sends unresolved events again: all to a destination that may have forgotten them, and the open critical ones
// weekly to people, who may have too.
func (r *relay) remind(ctx context.Context, c *api.Client) error {
	to, ok := r.to.(forgetful)
	if !ok {
		return r.repeat(ctx, c)
	}
	if len(r.record.Unresolved) == 0 {
		return nil
	}
	if err := to.Remind(ctx, r.notices(slices.Collect(maps.Values(r.record.Unresolved)))); err != nil {
		return fmt.Errorf("%s: %w", r.to.Name(), err)
	}
	return nil
}

func (r *relay) repeat(ctx context.Context, c *api.Client) error {
	if r.down {
		return nil
	}
	if r.read != nil && len(r.dueAgain()) > 0 {
		r.notePartnersReminders(ctx, c)
	}
	due := r.dueAgain()
	if r.standsBy(&r.record.RemindersSince, due) {
		return nil
	}
	for batch := range slices.Chunk(r.notices(due), r.to.Batch()) {
		if err := r.record.save(); err != nil { // a record that cannot be written would repeat each delivery
			return err
		}
		for i := range batch {
			batch[i].Reminder = true
		}
		if err := send(ctx, r.to, batch); err != nil {
			return err
		}
		for i := range batch {
			r.told(&batch[i].FleetEvent)
		}
		if r.read != nil {
			r.record.Reminded = time.Now().UTC()
		}
	}
	return nil
}

// dueAgain returns the events to repeat. Those of the cluster count only if this poll has found them open.
func (r *relay) dueAgain() (due []api.FleetEvent) {
	rec := r.record
	var current []api.FleetEvent
	if r.read != nil {
		current = slices.Clone(r.read.Items)
	} else if e, ok := rec.Unresolved[unreachableKey]; ok {
		current = append(current, e)
	}
	if e, ok := rec.Unresolved[refusedKey]; ok {
		current = append(current, e)
	}
	for _, e := range current {
		_, delivered := rec.Unresolved[keyOf(&e)]
		if !delivered || rec.isRefused(e) {
			continue
		}
		urgent := e.Severity == api.SeverityCritical && e.State == api.EventOpen
		if urgent && time.Since(rec.Told[keyOf(&e)]).Abs() >= repeatEvery {
			due = append(due, e)
		}
	}
	return due
}
