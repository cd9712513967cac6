package consensus

import (
	"context"
	"time"

	"redflag/consensus/state"
	"redflag/internal/backoff"
)

// tickInterval is how often the leader commits a Tick. Its age tells every node how
// old its state is.
const tickInterval = 2 * time.Second

// tick commits a Tick in every interval while this node leads. Errors are ignored:
// a missing Tick shows as staleness.
func (c *Cluster) tick() {
	_ = c.RunOnLeader(c.ctx, func(ctx context.Context) error {
		for range backoff.NowAndEvery(ctx, tickInterval) {
			_, _ = c.Propose(ctx, state.TypeTick, state.Tick{})
		}
		return nil
	})
}
