package compliance

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"redflag/node/observed"
)

// cacheLife is how long a node keeps the standings in memory after it has read all of them.
const cacheLife = 15 * time.Minute

// standings has the last record of each machine, and the sets of fixes.
type standings struct {
	sets        map[string][]fix
	scanRecords map[string]scanRecord
	position    int64 // of the store, after the records were read
}

// standingsCache has the stored standings, so that a reader decodes only those that have changed. The zero value is
// ready, and it is safe for concurrent use.
type standingsCache struct {
	mu     sync.Mutex
	kept   standings
	next   int64 // the position after which records may be missing; 0 if nothing is kept
	expiry *time.Timer
}

// read returns a copy of the maps. Their values are shared.
func (c *standingsCache) read(ctx context.Context, store *observed.Store) (standings, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	position := store.Position()
	each := func(prefix string, f func(observed.Record)) error { return store.EachAfter(ctx, prefix, c.next, f) }
	if c.next == 0 {
		each = func(prefix string, f func(observed.Record)) error { return store.Each(ctx, prefix, f) }
		c.kept = standings{sets: map[string][]fix{}, scanRecords: map[string]scanRecord{}}
		c.expiry = time.AfterFunc(cacheLife, c.forget)
	}
	complete, err := c.kept.add(store, each)
	copied := standings{maps.Clone(c.kept.sets), maps.Clone(c.kept.scanRecords), c.kept.position}
	c.next = position
	if err != nil || !complete {
		c.forgetLocked()
	}
	return copied, err
}

// forget must follow the deletion of records.
func (c *standingsCache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked()
}

func (c *standingsCache) forgetLocked() {
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.kept = standings{}
	c.next = 0
}

// add adds the records that each finds. It reports whether all their sets are known: a node that is still copying the
// history may get a set after a standing that names it.
func (s *standings) add(store *observed.Store, each func(prefix string, f func(observed.Record)) error) (complete bool, err error) {
	var agents []string
	// Read in the reverse order of writing, so that no record refers to a missing one.
	err = each(keyScanRecord, func(r observed.Record) {
		if record := (scanRecord{}); r.Decode(&record) {
			agent := strings.TrimPrefix(r.Key, keyScanRecord)
			s.scanRecords[agent] = record
			agents = append(agents, agent)
		}
	})
	s.position = store.Position()
	err = errors.Join(err, each(keySet, func(r observed.Record) {
		if fixes := []fix(nil); r.Decode(&fixes) {
			s.sets[strings.TrimPrefix(r.Key, keySet)] = fixes
		}
	}))
	complete = true
	for _, agent := range agents {
		s.scanRecords[agent].eachOpenGap(func(g *gap) {
			g.fixes = s.sets[g.Set]
			complete = complete && g.fixes != nil
		})
	}
	return complete, err
}

// eachOpenGap includes the gaps of former machines.
func (s scanRecord) eachOpenGap(f func(*gap)) {
	for i := range s.Open {
		f(&s.Open[i])
	}
	for _, former := range s.Former {
		former.eachOpenGap(f)
	}
}
