package compliance

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/observed"
	"redflag/node/replica"
)

const (
	// batchSize is the number of machines in one write.
	batchSize = 50
	// setRefresh is the age at which a set is rewritten when a new gap uses it, because nodes delete old
	// sets that no gap uses.
	setRefresh = 7 * 24 * time.Hour
	// reloadAfter is how long the leader keeps the history in memory, including sets that it no longer needs.
	reloadAfter = 24 * time.Hour
)

// Run records the history while this node is the leader, until ctx ends.
func (c *Compliance) Run(ctx context.Context) error {
	var (
		h                   *history // nil unless this node is recording
		loaded              time.Time
		changed, unrecorded []string
		stored              backoff.Signal // changelogs and inventories decide about standings too
	)
	c.Store.Watch(func(observed.Record) { stored.Notify() })
	c.Replica.Survey(ctx, func() {
		if h != nil {
			changed, unrecorded = c.review(ctx, h, time.Now())
		}
	}, func(round *backoff.Round) {
		var err error
		switch {
		case !c.Replica.Cluster.IsLeader():
			h = nil
			return
		case !c.Current():
			h = nil
		case h == nil || time.Since(loaded) > reloadAfter:
			loaded = time.Now()
			h, err = c.load(ctx, loaded)
			round.Again()
		default: // new scans do not lengthen the survey's pause, because every reader repeats this work until it is saved
			err = c.save(ctx, h, c.addScans(ctx, h, unrecorded, changed, time.Now()))
		}
		if err != nil && ctx.Err() == nil {
			c.Logger.Warn("compliance history not recorded", telemetry.KeyError, err)
			h = nil
		}
		if h == nil {
			round.Within(replica.IdleSurveyPause)
		}
	}, &stored)
	return nil
}

// save stores the changes of the given agents, and any new approvals.
func (c *Compliance) save(ctx context.Context, h *history, agents []string) error {
	for batch := range slices.Chunk(agents, batchSize) {
		var scanRecords []observed.Entry
		var gaps []gap
		closed := map[string][]gap{}
		for _, agent := range batch {
			scanRecords = append(scanRecords, observed.Entry{Key: keyScanRecord + agent, Value: h.scanRecords[agent]})
			gaps = slices.Concat(gaps, h.scanRecords[agent].Open, h.closed[agent])
			if len(h.closed[agent]) > 0 {
				closed[agent] = h.closed[agent]
			}
		}
		entries, err := c.missingSets(ctx, gaps)
		if err != nil {
			return err
		}
		if len(closed) > 0 {
			entries = append(entries, observed.Entry{Key: keyClosed + rand.Text(), Value: closed})
		}
		if err := c.Store.Put(ctx, append(entries, scanRecords...)...); err != nil {
			return err
		}
	}
	clear(h.closed)
	return errors.Join(c.saveApprovals(ctx), c.saveReasons(ctx))
}

// missingSets returns the sets that have to be stored for the given gaps.
func (c *Compliance) missingSets(ctx context.Context, gaps []gap) (entries []observed.Entry, err error) {
	seen := map[string]bool{}
	for _, g := range gaps {
		if seen[g.Set] {
			continue
		}
		seen[g.Set] = true
		r, err := c.Store.Get(ctx, keySet+g.Set)
		if err != nil {
			return nil, err
		}
		if time.Since(r.Time()) > setRefresh {
			entries = append(entries, observed.Entry{Key: keySet + g.Set, Value: g.fixes})
		}
	}
	return entries, nil
}
