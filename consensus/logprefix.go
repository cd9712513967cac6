package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// A leader sends a new node its newest snapshot if its log no longer begins with the first entry, and otherwise the whole
// log. Both may be from below state.Floor, which the new node could not apply. So an upgraded node takes a snapshot and
// drops the start of its log before it announces its level. Once the level has risen, every possible leader has done so.

const (
	// keptEntries is how many entries stay behind that snapshot. Raft needs some to find where two logs agree.
	keptEntries = 4 * maxTrailing
	// prefixRetry is the longest pause after a failure.
	prefixRetry = time.Minute
)

// servedLog is the log as Raft reads it. The engine goes on returning deleted entries until their file is opened again.
type servedLog struct {
	*raft.LogCache
	dropped atomic.Uint64 // the last index of the dropped prefix
}

func (l *servedLog) GetLog(index uint64, log *raft.Log) error {
	if index <= l.dropped.Load() {
		return raft.ErrLogNotFound
	}
	return l.LogCache.GetLog(index, log)
}

// dropLogPrefix returns once this node would send a new node nothing from below state.Floor, or the node stops.
func (c *Cluster) dropLogPrefix() {
	pause := backoff.Backoff{Base: time.Second, Limit: prefixRetry}
	for c.upgrading() && c.State().LevelOfNode(c.cfg.NodeID) != c.cfg.Level && c.ctx.Err() == nil {
		changed := c.Changed()
		err := c.snapshotAndDrop()
		switch {
		case err == nil:
			c.downgradeFailure.Store(nil)
			return
		case errors.Is(err, raft.ErrNothingNewToSnapshot): // Raft has applied no entry since the start
			ctx, cancel := context.WithTimeout(c.ctx, pause.Next())
			select {
			case <-changed:
			case <-ctx.Done():
			}
			cancel()
		case c.ctx.Err() == nil:
			c.downgradeFailure.Store(&err)
			c.cfg.Logger.Warn("the upgrade waits for a snapshot of this node's state", telemetry.KeyError, err)
			backoff.Sleep(c.ctx, pause.Next())
		}
	}
}

func (c *Cluster) snapshotAndDrop() error {
	if err := c.await(c.ctx, c.raft.Snapshot()); err != nil {
		return fmt.Errorf("take snapshot: %w", err)
	}
	list, err := c.storage.snapshots.List()
	if err != nil || len(list) == 0 {
		return errors.Join(errors.New("the new snapshot cannot be read"), err)
	}
	first, _, err := logRange(c.storage.log)
	if err != nil {
		return err
	}
	// Even a short log loses its first entry.
	last := max(list[0].Index, keptEntries+1) - keptEntries
	c.storage.served.dropped.Store(last)
	if first == 0 || first > last {
		return nil
	}
	return c.storage.log.DeleteRange(first, last)
}
