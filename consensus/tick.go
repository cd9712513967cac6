package consensus

import (
	"context"
	"sync"
	"time"

	"redflag/consensus/state"
	"redflag/internal/base/backoff"
)

const (
	// tickInterval is how often the leader checks whether a Tick has work to do.
	tickInterval = 2 * time.Second
	// IdleTick is the time between two Ticks that have none. Their age tells every node how old
	// its state is.
	IdleTick = 12 * time.Second
	// loneTick replaces IdleTick while the leader is the only node, and its state does not change.
	loneTick = 15 * time.Minute
	// dueHorizon is how far the leader looks ahead for the work of a Tick. If there is none, it does not
	// look again within that time, unless the state changes.
	dueHorizon = time.Minute
	// tickRest is the shortest time between two Ticks.
	tickRest = 200 * time.Millisecond
)

// tick commits Ticks while this node leads. Errors are ignored: a missing Tick shows as staleness.
func (c *Cluster) tick() {
	_ = c.RunOnLeader(c.ctx, func(ctx context.Context) error {
		every := time.NewTicker(tickInterval)
		defer every.Stop()
		defer c.setAlone(false)
		var last tick
		var calm calm
		for wanted := true; ; {
			if wanted || c.needsTick(last, &calm) {
				c.setAlone(false) // a Tick that hangs or fails must show as staleness
				last = tick{at: time.Now(), clock: c.cfg.Now().Round(0)}
				if result, err := c.Propose(ctx, state.TypeTick, state.Tick{}); err == nil {
					last.index = result.Index
					c.setAlone(c.isOnlyNode())
				}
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

// tick describes the last Tick that this leader has proposed.
type tick struct {
	at    time.Time // by the clock of timers
	clock time.Time // by the clock of the log
	index uint64    // 0 if it has failed
}

// calm says that a Tick has no work to do before a time, while the state stays at an index.
type calm struct {
	index uint64
	until time.Time
}

// needsTick reports whether the leader should commit a Tick now. The only node of a cluster tells nobody that it
// lives. It commits a Tick after each other change, because the last Tick is the time of a snapshot.
func (c *Cluster) needsTick(last tick, known *calm) bool {
	st, now, age := c.State(), c.cfg.Now().Round(0), time.Since(last.at)
	index, idle := st.Applied(), IdleTick
	if c.alone.Load() && index == last.index && c.fsm.configured.Load() < last.index {
		idle = loneTick
	}
	jumped := (now.Sub(last.clock) - age).Abs() > tickInterval
	if age > idle-tickInterval/2 || jumped {
		return true
	}
	if index == known.index && now.Before(known.until) {
		return false
	}
	if until := now.Add(dueHorizon); !st.TickDue(until) {
		*known = calm{index, until}
		return false
	}
	return st.TickDue(now)
}

// isOnlyNode reports whether neither the state nor Raft's configuration has another node.
func (c *Cluster) isOnlyNode() bool {
	return len(c.State().Nodes()) <= 1 && len(c.Status().Servers()) == 1
}

// setAlone records whether this node leads a cluster without other nodes. Its state is current for as long as
// that lasts, whatever the age of the last Tick.
func (c *Cluster) setAlone(alone bool) {
	if c.alone.Load() {
		c.aloneUntil.Store(new(time.Now()))
	}
	c.alone.Store(alone)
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
