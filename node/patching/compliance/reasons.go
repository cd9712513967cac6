package compliance

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/observed"
	"redflag/node/view"
)

// reason says why an operator has created a rollout. The history keeps it, because the state deletes old rollouts.
type reason struct {
	Rollout  string       `cbor:"1,keyasint"`
	At       int64        `cbor:"2,keyasint"`
	Who      string       `cbor:"3,keyasint"`
	What     string       `cbor:"4,keyasint"`
	Selector api.Selector `cbor:"5,keyasint"`
	Text     string       `cbor:"6,keyasint"`
}

// rolloutPage is the number of rollouts that are read at a time. Most rounds need only the first.
const rolloutPage = 5

func reasonKey(r *api.Rollout) string {
	return keyReason + r.ID + "/" + strconv.FormatInt(r.CreatedAt.Unix(), 10)
}

// unseenRollouts returns the rollouts that are newer than the last that saveReasons has looked at, the newest first.
func (c *Compliance) unseenRollouts() (all []api.Rollout) {
	last := *cmp.Or(c.reasoned.Load(), new(""))
	for next, more := uint64(0), true; more; more = next != 0 {
		var page []api.Rollout
		page, next = c.Replica.State().RolloutsBefore(next, rolloutPage)
		for i := range page {
			if reasonKey(&page[i]) == last {
				return all
			}
			all = append(all, page[i])
		}
	}
	return all
}

// saveReasons stores the reasons that the history lacks.
func (c *Compliance) saveReasons(ctx context.Context) error {
	unseen := c.unseenRollouts()
	for i := range slices.Backward(unseen) {
		r := &unseen[i]
		if r.CreatedBecause != "" {
			have, err := c.Store.Get(ctx, reasonKey(r))
			if err == nil && have.Key == "" {
				what := strings.TrimSpace(string(r.Kind) + " " + r.Artifact + " " + r.Version)
				err = c.Store.Put(ctx, observed.Entry{Key: reasonKey(r), Value: reason{r.ID, r.CreatedAt.Unix(), r.CreatedBy, what, r.Selector, r.CreatedBecause}})
			}
			if err != nil {
				return err
			}
		}
		c.reasoned.Store(new(reasonKey(r)))
	}
	return nil
}

// reasons returns the reasons of a report's period for rollouts to its machines, oldest first. A reader with a scope
// gets those of the rollouts inside it.
func (c *Compliance) reasons(ctx context.Context, rep *report) (all []reason, err error) {
	if err := c.saveReasons(ctx); err != nil { // the leader may not have seen the last rollout yet
		return nil, err
	}
	var stored []reason
	err = c.Store.Each(ctx, keyReason, func(record observed.Record) {
		if r := (reason{}); record.Decode(&r) && rep.has(r.At) {
			stored = append(stored, r)
		}
	})
	v := view.Of(ctx, c.Replica)
	all = slices.DeleteFunc(stored, func(r reason) bool {
		return !v.Owned(r.Selector, time.Unix(r.At, 0)) || !slices.ContainsFunc(rep.machines, func(m machine) bool { return r.Selector.Matches(m.Agent) })
	})
	slices.SortStableFunc(all, func(a, b reason) int { return cmp.Compare(a.At, b.At) })
	return all, err
}
