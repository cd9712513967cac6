package fetch

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/p2p/contentstore"
)

// An agent that has just started assumes a slow link, and deltas are too small to show that a distant link is fast. The machine
// would then rebuild each package, although the whole files come sooner. So if bytes are free, a machine that is alone and
// distant begins with two whole packages, while it rebuilds the others. Their download measures the link.

// trialTime is how long the link has to show its speed, from the first byte on. That includes the slow start of TCP.
const trialTime = 6 * time.Second

// errSlowLink ends the download of a whole package, because its delta is quicker after all.
var errSlowLink = errors.New("the link is slower than a rebuild")

// beginLinkTrial reports whether the file should come whole in order to measure the link. It returns true for at most
// directTurns files in the life of the process.
func (c *cachedFile) beginLinkTrial(ctx context.Context) bool {
	if c.rebuilds.linkChoice().CountsBytes() || c.cfg.Limits.KnowsSpeed() {
		return false
	}
	begun := c.rebuilds.begun.has(c.file.Content) || c.cache.bytesInPart(c.file.Content) > 0
	if begun || !deltaproto.MeasuresLink(c.file.Size) || !c.bypassesSwarm(ctx, c.file) {
		return false
	}
	return c.downloads.linkTrials.Add(1) <= directTurns
}

// fromLinkTrial downloads the whole package from a node, as long as that is quicker than a rebuild. It returns tryNext
// otherwise, and after any failure. The bytes so far stay, in case the package has no delta.
func (c *cachedFile) fromLinkTrial(ctx context.Context) (from Source) {
	trial, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() { stop(c.awaitSlowLink(trial)) }()
	err := c.withinDataCap(trial, nil, c.file.purpose(), c.costFromNode(c.file), func(ctx context.Context) (err error) {
		from, err = c.pullFromNodes(ctx, c.download, c.file, c.progress)
		return err
	})
	if err != nil {
		telemetry.For(ctx, c.log).Info("download of a whole package given up", "name", contentstore.ItemOf(c.file.Content).Name,
			telemetry.KeyError, cmp.Or(context.Cause(trial), err))
		c.progress.Reset()
		return tryNext
	}
	c.recordLinkBytes(ctx, c.file, c.file.Size)
	c.usage.recordNoDelta(ctx, c.file.Content, errFastLink)
	return from
}

// awaitSlowLink returns errSlowLink once a rebuild takes less time than the bytes of the whole package that are still missing.
// It returns nil when ctx ends.
func (c *cachedFile) awaitSlowLink(ctx context.Context) error {
	firstByte := time.Now()
	for backoff.Sleep(ctx, time.Second) {
		arrived := c.cache.bytesInPart(c.file.Content)
		if arrived == 0 {
			firstByte = time.Now()
		}
		saving := deltaproto.ExpectedSaving(c.file.Size) - arrived
		if time.Since(firstByte) >= trialTime && c.rebuilds.checkWorthRebuilding(c.file.Size, saving, true) == nil {
			return errSlowLink
		}
	}
	return nil
}

// discardPart removes what has arrived of the whole file, after the file was rebuilt.
func (c *cachedFile) discardPart() {
	c.downloads.unfinished.Delete(c.file.SHA256)
	_ = os.Remove(c.cache.store.PartOf(c.file.Content)) // a leftover only wastes some space
}
