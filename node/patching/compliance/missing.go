package compliance

import (
	"context"
	"time"

	"redflag/api"
)

// Lacking returns, by agent, since when the machine has lacked a security update that is not accepted, or has had to restart.
// It returns a CodeBehind error while this node may lack what earlier leaders have recorded.
func (c *Compliance) Lacking(ctx context.Context) (map[string]time.Time, error) {
	if !c.Current() {
		return nil, api.Errorf(api.CodeBehind, "node %s has not copied the history yet", c.Replica.ID)
	}
	now, key := time.Now(), [2]uint64{c.Replica.State().Applied(), uint64(c.Store.Position())}
	return c.missingUpdate.Get(key, now, func() (map[string]time.Time, error) { return c.readMissing(ctx, now) })
}

func (c *Compliance) readMissing(ctx context.Context, now time.Time) (map[string]time.Time, error) {
	h, err := c.load(ctx, now)
	if err != nil {
		return nil, err
	}
	out, exceptions := map[string]time.Time{}, c.Replica.State().Exceptions()
	for a := range c.Replica.AgentsAfter("") {
		m := h.machine(a, exceptions)
		if _, _, since := m.at(now.Unix(), noLimit); since != 0 {
			out[a.ID] = utc(since)
		}
	}
	return out, nil
}
