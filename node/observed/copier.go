package observed

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node/longpoll"
)

const (
	// gather is the pause after all changes of a node are fetched, so that changes travel in batches.
	gather = 250 * time.Millisecond
	// maxAhead is how far Record.At may be in the future. The bound moves with the clock, so a later record
	// can always be written.
	maxAhead = 24 * time.Hour
)

// Follow runs f for each other living node until ctx ends, and again after f has failed.
type Follow func(ctx context.Context, f func(ctx context.Context, node string, client *api.Client) error)

// Copier fetches the records of all other nodes, and serves those of this node. Nodes pass on
// what they have fetched, so a record outlives the node that wrote it.
type Copier struct {
	store  *Store
	others Follow

	mu      sync.Mutex
	copied  int64           // position up to which another node has this node's changes
	current map[string]bool // nodes with which this node has caught up
}

// NewCopier returns a Copier; Run starts it.
func NewCopier(store *Store, others Follow) *Copier {
	return &Copier{store: store, others: others, current: map[string]bool{}}
}

// Copied reports whether another node has the record with this Seq.
func (c *Copier) Copied(seq int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return seq <= c.copied
}

func (c *Copier) noteCopied(seq int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copied = max(c.copied, seq)
}

// CaughtUp returns the number of other nodes with whose records this node has caught up since
// it started.
func (c *Copier) CaughtUp() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.current)
}

// Run follows every other live node until ctx ends.
func (c *Copier) Run(ctx context.Context) error {
	c.others(ctx, c.follow)
	return nil
}

func (c *Copier) noteCurrent(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current[node] = true
}

// follow fetches the changes of one node until a request fails.
func (c *Copier) follow(ctx context.Context, node string, client *api.Client) error {
	var at position
	if err := c.store.db.QueryRowContext(ctx, `SELECT coalesce(max(seq), 0) FROM cursors WHERE node = ?`, node).Scan(&at.Seq); err != nil {
		return err
	}
	for {
		var page changes
		if err := post(ctx, client, longpoll.Path(pathChanges), at, &page, at.Wait); err != nil {
			return err
		}
		if err := c.fetch(ctx, client, page.Records); err != nil {
			return err
		}
		if len(page.Records) > 0 {
			if err := c.store.exec(ctx, `REPLACE INTO cursors VALUES (?, ?)`, node, page.Next); err != nil {
				return err
			}
		}
		if at = (position{Seq: page.Next, Wait: len(page.Records) < pageChanges}); at.Wait {
			c.noteCurrent(node)
			backoff.Sleep(ctx, gather)
		}
	}
}

// post sends a request. waits says that the other node may hold it.
func post(ctx context.Context, client *api.Client, path string, in, out any, waits bool) error {
	within := longpoll.Transfer
	if waits {
		within += longpoll.Longest
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return client.Do(ctx, http.MethodPost, path, in, out)
}

// fetch downloads and stores the listed records that are newer than this node's copies.
func (c *Copier) fetch(ctx context.Context, client *api.Client, listed []Record) error {
	var keys []string
	for _, r := range listed {
		have, err := c.store.Get(ctx, r.Key)
		if err != nil {
			return err
		}
		if r.At > have.At {
			keys = append(keys, r.Key)
		}
	}
	for len(keys) > 0 {
		var records []Record
		if err := post(ctx, client, pathRecords, keys, &records, false); err != nil {
			return err
		}
		if len(records) == 0 || len(records) > len(keys) {
			return errors.New("the node does not send the records that it has listed")
		}
		keys = keys[len(records):]
		latest := time.Now().Add(maxAhead).UnixMicro()
		records = slices.DeleteFunc(records, func(r Record) bool { return len(r.Value) == 0 || len(r.Value) > maxValue || r.At > latest })
		if err := c.store.merge(ctx, records); err != nil {
			return err
		}
	}
	return nil
}
