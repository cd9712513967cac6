package sites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/node/observed"
)

// The keys of records: an account by its name, and old entries by that name and the number of their block.
const (
	prefixAccount = "link/"
	prefixHistory = "link-history/"
	blockDays     = 8
)

const (
	// An account is saved settleTime after its machine has downloaded leastSaved bytes,
	// and otherwise after idleSave. With an allowance it is saved at once after each limitSteps part of that.
	settleTime = 10 * time.Minute
	leastSaved = 1 << 20
	idleSave   = 7 * dayLength
	limitSteps = 50
	// saveBatch is the number of accounts in one transaction, and round the least time between two.
	saveBatch = 1000
	round     = 500 * time.Millisecond
)

// Open reads the accounts from a store, and follows what other nodes write there.
func (s *Sites) Open(ctx context.Context, store *observed.Store) error {
	s.store = store
	store.Watch(s.merge)
	return store.Each(ctx, prefixAccount, s.merge)
}

// merge continues with a saved account, and books again what this node has heard since.
func (s *Sites) merge(rec observed.Record) {
	name, ok := strings.CutPrefix(rec.Key, prefixAccount)
	a := &account{}
	if !ok || !rec.Decode(a) || int(a.Stay) >= len(a.Stays) || len(a.Stays) > maxStays {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.accounts[name]
	if own != nil && a.At <= own.saved.At {
		return
	}
	if own != nil {
		a.on = own.on
	}
	if a.saved = a.report; own != nil && own.At > a.At {
		a.take(own.report)
	}
	if s.accounts[name] = a; own == nil || !own.placedLike(&a.report) || own.Arrived != a.Arrived || !slices.Equal(own.Stays, a.Stays) ||
		own.Via != a.Via && !s.layout.Load().polled[a.Via] {
		s.moved.Store(true)
	}
}

// planSave decides when an account is saved. limit is the allowance of its site.
func (s *Sites) planSave(name string, limit int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[name]
	switch wait, needed := a.saveAfter(limit); {
	case needed && wait == 0, a.Via != a.saved.Via && s.isNonVoter(): // whom such a node serves decides what it fetches
		s.due[name] = time.Now()
		s.wake()
	case needed && s.due[name].IsZero():
		s.due[name] = time.Now().Add(wait)
	}
}

func (a *account) saveAfter(limit int64) (wait time.Duration, needed bool) {
	was := &a.saved
	now, before := meter.Counts(a.Meter.Bytes), meter.Counts(was.Meter.Bytes)
	age := a.time().Sub(was.time())
	switch {
	case age >= idleSave, a.Meter.Epoch != was.Meter.Epoch, a.Place.Router != was.Place.Router:
		return 0, true
	case limit > 0 && (a.Via != was.Via || a.busy() != was.busy() || now.Total()-before.Total() >= max(limit/limitSteps, leastSaved)):
		return 0, true
	case !a.placedLike(was), a.Oversize != was.Oversize: // some carriers give each connection another address
		return max(0, time.Hour-age), true
	}
	changed := !a.sharesLike(was) || a.Form.IsCompact() != was.Form.IsCompact() // the memory of an idle machine is not worth a record
	return settleTime, changed || now.Downloads()-before.Downloads() >= leastSaved || age >= dayLength && now.Of(meter.Cluster) > 0
}

// busy says whether a machine has downloads that run, and whether it has some that wait.
func (r *report) busy() [2]bool {
	begun := len(r.begun())
	return [2]bool{begun > 0, begun < len(r.Downloads)}
}

// Run saves accounts and keeps the layout current until ctx ends.
func (s *Sites) Run(ctx context.Context) error {
	var keeper sync.WaitGroup
	defer keeper.Wait()
	keepMeter := sync.OnceFunc(func() {
		keeper.Go(func() { s.cfg.Meter.Keep(ctx, s.cfg.Replica.Path(meter.File), s.notSaved) })
	})
	for backoff.Sleep(ctx, s.cfg.Replica.Pause(round)) {
		l := s.layout.Load()
		if s.outdated(l) && time.Since(l.made) >= groupPause*time.Duration(len(l.machines)) {
			l = s.regroup()
		}
		if l.nodes[s.cfg.Replica.ID] != nil {
			keepMeter()
			s.takeOwn()
		}
		if s.save(ctx, time.Now()) || s.outdated(l) {
			continue
		}
		select {
		case <-s.work:
		case <-time.After(time.Minute):
		case <-ctx.Done():
		}
	}
	s.save(ctx, time.Now().Add(idleSave))
	return nil
}

func (s *Sites) notSaved(err error) {
	s.cfg.Logger.Warn("traffic of sites not saved", telemetry.KeyError, err)
}

// save writes a batch of the accounts that are due at a time, and reports whether it has written any.
func (s *Sites) save(ctx context.Context, at time.Time) bool {
	current := s.cfg.Current()
	var records []observed.Entry
	s.mu.Lock()
	for name, due := range s.due {
		a := s.accounts[name]
		// Another node may have the history of an account that is new here.
		if due.After(at) || len(records) >= saveBatch || a.saved.At == 0 && !current {
			continue
		}
		if delete(s.due, name); a.Via == s.cfg.Replica.ID {
			records = append(records, a.records(name)...)
		}
	}
	s.mu.Unlock()
	err := s.store.Put(ctx, records...) // merge takes the accounts back without their old entries
	if err != nil {
		s.notSaved(err)
		backoff.Sleep(ctx, time.Minute)
	}
	return len(records) > 0
}

// records returns a copy of the account, preceded by its old entries. Every node would make the same blocks of them.
func (a *account) records(name string) (records []observed.Entry) {
	recent, blocks := *a, map[day][]entry{}
	recent.Entries, recent.Stays = nil, slices.Clone(a.Stays)
	for _, e := range a.Entries {
		if block := e.Day / blockDays; block < (dayOf(a.time())-recentDays)/blockDays {
			blocks[block] = append(blocks[block], e)
		} else {
			recent.Entries = append(recent.Entries, e)
		}
	}
	for block, entries := range blocks {
		records = append(records, observed.Entry{Key: fmt.Sprint(prefixHistory, name, "/", int(block)), Value: entries})
	}
	return append(records, observed.Entry{Key: prefixAccount + name, Value: recent})
}

// history returns all entries of a stay.
func (s *Sites) history(ctx context.Context, id stayID) (all []entry, err error) {
	s.mu.Lock()
	if a := s.accounts[id.account]; a != nil {
		all = slices.Clone(a.Entries)
	}
	s.mu.Unlock()
	recent := map[day]bool{} // a block may arrive before its account
	for _, e := range all {
		recent[e.Day] = true
	}
	err = s.store.Each(ctx, prefixHistory+id.account+"/", func(rec observed.Record) {
		var block []entry
		if rec.Decode(&block) {
			all = append(all, slices.DeleteFunc(block, func(e entry) bool { return recent[e.Day] })...)
		}
	})
	return slices.DeleteFunc(all, func(e entry) bool { return e.Stay != id.stay }), err
}

// Expire deletes old history, and the accounts of machines that were removed long ago.
func (s *Sites) Expire(ctx context.Context, now time.Time) error {
	before, l := now.Add(-observed.Retention), s.regroup()
	s.mu.Lock()
	maps.DeleteFunc(s.accounts, func(name string, a *account) bool {
		return l.machines[name] == nil && a.time().Before(before) && s.due[name].IsZero()
	})
	s.mu.Unlock()
	return errors.Join(s.store.Expire(ctx, prefixHistory, before, nil), s.store.Expire(ctx, prefixAccount, before, nil))
}
