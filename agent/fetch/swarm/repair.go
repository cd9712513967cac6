package swarm

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p"
)

const (
	// damageShown is how long polls report that a payload has gone bad.
	damageShown = 24 * time.Hour
	// maxRepairs is how many repairs may follow each other within damageShown. A disk that keeps losing
	// data must not keep the machine hashing and downloading.
	maxRepairs = 3
	// repairTimeout is how long a repair waits for its pieces.
	repairTimeout = time.Hour
)

// damages records the payloads that have gone bad on this machine's disk. It is safe for concurrent use.
type damages struct {
	added backoff.Signal

	mu      sync.Mutex
	waiting []p2p.Damage
	count   int   // since the last pause of damageShown
	lost    int64 // bytes, since then
	last    time.Time
	outcome string // of the last damage
}

// found is a p2p.Config.Damaged.
func (d *damages) found(damage p2p.Damage) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.last) >= damageShown {
		d.count, d.lost = 0, 0
	}
	d.waiting, d.count, d.lost, d.last = append(d.waiting, damage), d.count+1, d.lost+damage.Lost, time.Now()
	d.outcome = "the agent is fetching the bad pieces again"
	d.added.Notify()
}

// take returns the damages that wait, and whether the disk has had too many to repair them.
func (d *damages) take() (waiting []p2p.Damage, tooMany bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	waiting, d.waiting = d.waiting, nil
	return waiting, d.count > maxRepairs
}

func (d *damages) ended(outcome string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outcome = outcome
}

// Damage says what has recently gone bad on the disk, for api.Readiness. It is empty if nothing has.
func (s *Swarm) Damage() string {
	d := &s.damages
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.last) >= damageShown {
		return ""
	}
	return fmt.Sprintf("%s of stored payloads had gone bad on the disk, last at %s; %s; check the disk",
		api.Bytes(d.lost), d.last.UTC().Format("2006-01-02 15:04 MST"), d.outcome)
}

// repair fetches the bad pieces of a payload again. The copy is only there for peers and for a retry, so it is
// not worth the cost of a metered link: the good pieces stay, as those of an unfinished download.
func (s *Swarm) repair(ctx context.Context, sw *peers, d p2p.Damage, tooMany bool) {
	log := s.cfg.Logger.With("info_hash", d.InfoHash, "lost", d.Lost)
	log.Warn("stored payload has gone bad: check the disk")
	if sw.IsInstalled(d.InfoHash) { // only an install may change the machine
		s.damages.ended("an installed file is damaged, so roll out its version again")
		return
	}
	const givenUp = "the agent no longer shares that copy"
	kept := sw.Has(d.InfoHash) || slices.Contains(sw.Unfinished(time.Now()), d.InfoHash)
	if tooMany || s.cfg.Metered() || !kept {
		s.damages.ended(givenUp)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	if _, err := s.FetchShared(ctx, d.FetchSpec, nil); err != nil {
		log.Warn("stored payload not repaired", telemetry.KeyError, err)
		s.damages.ended(givenUp)
		return
	}
	log.Info("stored payload repaired")
	s.damages.ended("the agent has repaired its copy")
}
