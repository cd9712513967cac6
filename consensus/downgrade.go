package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// Once the level of the cluster has risen, the previous version cannot open the state. So an upgraded node saves a
// snapshot for the previous version, and announces its level only afterwards. The level rises only when all nodes
// have announced it, so each of them has such a snapshot by then.

const (
	// downgradeRefresh is how often the snapshot is replaced while other nodes still run the previous version.
	downgradeRefresh = time.Hour
	// downgradeRetry is the longest pause after a failure.
	downgradeRetry = time.Minute
)

// DowngradeError says why this node cannot save Config.DowngradeFile, or the snapshot with which it drops the start
// of its log. Either failure holds up the upgrade. It is nil otherwise.
func (c *Cluster) DowngradeError() error {
	failure := c.downgradeFailure.Load()
	if failure == nil || !c.upgrading() {
		return nil
	}
	return *failure
}

// upgrading reports whether the cluster still uses the level of the last release.
func (c *Cluster) upgrading() bool {
	return c.State().Level() == state.Floor && c.cfg.Level > state.Floor
}

// prepareDowngrade returns once the snapshot is saved or not needed, or the node stops.
func (c *Cluster) prepareDowngrade() {
	pause := backoff.Backoff{Base: time.Second, Limit: downgradeRetry}
	for c.cfg.DowngradeFile != "" && c.upgrading() && c.ctx.Err() == nil {
		err := c.saveForDowngrade()
		if err == nil {
			c.downgradeFailure.Store(nil)
			return
		}
		earlier := c.downgradeFailure.Swap(&err)
		if earlier == nil {
			c.cfg.Logger.Error("state not saved for a downgrade", telemetry.KeyError, err)
		}
		backoff.Sleep(c.ctx, pause.Next())
	}
}

// refreshDowngrade keeps the snapshot recent until the level has risen.
func (c *Cluster) refreshDowngrade() {
	for c.upgrading() && c.ctx.Err() == nil {
		backoff.Sleep(c.ctx, downgradeRefresh)
		c.prepareDowngrade()
	}
}

func (c *Cluster) saveForDowngrade() (err error) {
	taken, err := c.newSnapshot(c.State().SnapshotForDowngrade)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, taken.Close()) }()
	if !c.upgrading() { // the level has risen meanwhile, and the snapshot may have it
		return nil
	}
	partial := c.cfg.DowngradeFile + ".partial"
	_ = os.Remove(partial) // left by a crash
	free, _, err := durable.DiskSpace(filepath.Dir(partial))
	if err != nil {
		return err
	}
	if need := taken.Size() + c.cfg.KeepFree; free < need {
		return fmt.Errorf("the disk has %s free, and needs %s", api.Bytes(free), api.Bytes(need))
	}
	defer os.Remove(partial) //nolint:errcheck // it exists only after a failure
	if err := durable.WriteSynced(partial, 0o600, taken.Write); err != nil {
		return err
	}
	return durable.Rename(partial, c.cfg.DowngradeFile)
}
