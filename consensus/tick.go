package consensus

import (
	"context"
	"sync"
	"time"

	"redflag/consensus/state"
	"redflag/internal/backoff"
)

const (
	// tickInterval is how often the leader checks whether a Tick has work to do.
	tickInterval = 2 * time.Second
	// IdleTick is the time between two Ticks that have none. Their age tells every node how old
	// its state is.
	IdleTick = 12 * time.Second
	// tickRest is the shortest time between two Ticks.
	tickRest = 200 * time.Millisecond
)

// tick commits Ticks while this node leads. Errors are ignored: a missing Tick shows as staleness.
func (c *Cluster) tick() {
	_ = c.RunOnLeader(c.ctx, func(ctx context.Context) error {
		every := time.NewTicker(tickInterval)
		defer every.Stop()
		var last time.Time
		for wanted := true; ; {
			if st := c.State(); wanted || time.Since(last) > IdleTick-tickInterval/2 || st.Level() < state.LevelQuiet || st.TickDue(c.cfg.Now()) {
				last = time.Now()
				_, _ = c.Propose(ctx, state.TypeTick, state.Tick{})
				backoff.Sleep(ctx, tickRest)
			}
			select {
			case <-every.C:
				wanted = false
			case <-c.tickWanted:
				wanted = true
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// tickSoon makes the leader commit a Tick now. On other nodes it has no effect.
func (c *Cluster) tickSoon() {
	select {
	case c.tickWanted <- struct{}{}:
	default:
	}
}

// knock opens a connection to each other voter and closes it, to which the leader responds with a Tick.
// The leader would otherwise notice that this node has restarted only with its next message.
func (c *Cluster) knock() {
	ctx, cancel := context.WithTimeout(c.ctx, rpcTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, v := range c.Status().Voters {
		if v.ID == c.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			if conn, err := c.dialOnce(ctx, v.ID); err == nil {
				_ = conn.Close()
			}
		})
	}
	wg.Wait()
}
