package compliance

import (
	"context"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/observed"
)

// Lacking returns, by agent, the time since which the machine's oldest missing security update has been missing.
// It returns a CodeBehind error while this node may lack what earlier leaders have recorded.
func (c *Compliance) Lacking(ctx context.Context) (map[string]time.Time, error) {
	if !c.Current() {
		return nil, api.Errorf(api.CodeBehind, "node %s has not copied the history yet", c.Replica.ID)
	}
	out := map[string]time.Time{}
	err := c.Store.Each(ctx, keyStanding, func(r observed.Record) {
		if s := (standing{}); r.Decode(&s) && len(s.Open) > 0 {
			out[strings.TrimPrefix(r.Key, keyStanding)] = utc(s.Open[0].Since) // addFix keeps the gaps sorted
		}
	})
	return out, err
}
