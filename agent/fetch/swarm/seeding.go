package swarm

import (
	"context"
	"slices"
	"sync"
	"time"

	"redflag/agent/fetch/yield"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p"
)

const (
	// seedingTick is how often the seeding policy is applied while bytes move or the disk is nearly full.
	// seedingRest replaces it while the policy depends on the time.
	seedingTick = time.Second
	seedingRest = 15 * time.Second
	// No event reports that other programs fill the disk. So the agent looks when they could have done that at
	// fillRate, in bytes per second, after each poll, and after longestRest.
	fillRate    = 100 << 20
	longestRest = 10 * time.Minute
	// quotaGrace is how long a payload stays after its last use, whatever the quota: peers
	// of the same rollout need it now, and a repeated install may.
	quotaGrace = 10 * time.Minute
)

// seedPolicy is the seeding policy from the settings. Zero means no limit.
type seedPolicy struct {
	ratio   int64         // maximum upload, in percent of the payload's length
	period  time.Duration // how long to seed after the last use
	quota   int64         // bytes on disk for installed payloads
	metered bool          // seed over metered links too
}

func (l *Limits) seedPolicy() seedPolicy {
	l.mu.Lock()
	all := l.settings.Settings()
	l.mu.Unlock()
	return seedPolicy{
		ratio: all.Int(api.SettingSeedRatio), period: all.Duration(api.SettingSeedTime),
		quota: all.Bytes(api.SettingSeedQuota), metered: all.Bool(api.SettingSeedMetered),
	}
}

// audience returns which peers may download a payload of this length and age. given is the number of its
// bytes that were uploaded outside the site; uploads within the site are free.
func (p seedPolicy) audience(given, length int64, age time.Duration, metered bool) p2p.Audience {
	switch {
	case p.period > 0 && age >= p.period:
		return p2p.Nobody
	case metered && !p.metered, p.ratio > 0 && given >= length*p.ratio/100:
		return p2p.Neighbours
	}
	return p2p.Everybody
}

// RunSeeding seeds payloads within the policy, and repairs those that have gone bad, until ctx ends.
func (s *Swarm) RunSeeding(ctx context.Context) error {
	var repairs sync.WaitGroup
	defer repairs.Wait()
	var moved yield.Bytes
	limits := s.cfg.Limits
	for round := range backoff.Rounds(ctx, seedingTick, &s.changed, &s.damages.added, &limits.applied, limits.meter.Traffic()) {
		s.mu.Lock()
		sw := s.opened
		s.mu.Unlock()
		if sw == nil {
			continue
		}
		damaged, tooMany := s.damages.take()
		for _, d := range damaged {
			repairs.Go(func() { s.repair(ctx, sw, d, tooMany) })
		}
		now, before := time.Now(), moved
		s.seed(sw, now)
		if moved = limits.transferred(); moved != before {
			round.Again()
		}
		round.Within(s.rest())
		if limits.needsLease(now) {
			s.search(ctx, leaseAhead, forever)
		} else { // once after the start, so that it knows its neighbours if the site's link fails
			s.search(ctx, forever, forever)
		}
	}
	return nil
}

// rest returns how long the seeding policy need not be applied again if nothing changes.
func (s *Swarm) rest() time.Duration {
	rest := longestRest
	if p := s.cfg.Limits.seedPolicy(); p.period > 0 || p.quota > 0 {
		rest = seedingRest
	}
	if free, ok := s.cfg.DiskFree(); ok && (free-roomMargin)/fillRate < int64(rest/time.Second) {
		return time.Duration((free-roomMargin)/fillRate) * time.Second
	}
	return rest
}

func (s *Swarm) seed(sw *peers, now time.Time) {
	policy, metered := s.cfg.Limits.seedPolicy(), s.cfg.Metered()
	for _, hash := range sw.Complete() {
		stats, ok := sw.Stats(hash)
		if !ok {
			continue
		}
		age := time.Duration(0)
		if policy.period > 0 { // it takes a disk access
			age = now.Sub(sw.LastUse(hash))
		}
		to := policy.audience(stats.ToPeers-stats.ToSite, stats.Total, age, metered && !stats.SiteOnly)
		if changed, err := sw.Give(hash, to); err != nil {
			s.cfg.Logger.Warn("changing the seeding failed", "info_hash", hash, telemetry.KeyError, err)
		} else if changed {
			s.cfg.Logger.Info("seeding changed", "info_hash", hash, "seeding", to == p2p.Everybody, "to", to.String(), "uploaded", stats.ToPeers, "metered", metered)
		}
	}
	s.enforceQuota(sw, policy.quota, now.Add(-quotaGrace))
	s.leaveDiskSpace(sw, now.Add(-quotaGrace))
}

// enforceQuota removes payloads of installed versions until the others fit the quota. It keeps
// those that were used after settled.
func (s *Swarm) enforceQuota(sw *peers, quota int64, settled time.Time) {
	if quota == 0 || s.size(sw, sw.Complete()) <= quota {
		return
	}
	installed := s.installed(sw)
	s.evict(sw, unusedSince(sw, installed, settled), "the quota is exceeded", func() bool { return s.size(sw, installed) > quota })
}

// leaveDiskSpace removes payloads of installed versions while the disk is nearly full: without
// space the agent cannot even accept the command that would free some. It keeps those that were
// used after settled. The mirror removes its payloads itself.
func (s *Swarm) leaveDiskSpace(sw *peers, settled time.Time) {
	if s.diskHas(roomMargin) {
		return
	}
	s.evict(sw, unusedSince(sw, s.installed(sw), settled), "the disk is nearly full", func() bool { return !s.diskHas(roomMargin) })
}

// installed returns the complete payloads of installed versions. Any other complete payload
// belongs to the mirror, or still waits for its install.
func (s *Swarm) installed(sw *peers) []string {
	installed, err := s.cfg.Installed()
	if err != nil {
		s.cfg.Logger.Warn("no payload removed: reading the installed versions failed", telemetry.KeyError, err)
		return nil
	}
	return slices.DeleteFunc(sw.Complete(), func(hash string) bool { return s.spared(hash) || !slices.Contains(installed, hash) })
}

// size returns the disk space in bytes that removing these complete payloads would free.
func (s *Swarm) size(sw *peers, hashes []string) (sum int64) {
	for _, hash := range hashes {
		if stats, ok := sw.Stats(hash); ok && !sw.IsInstalled(hash) {
			sum += stats.Total
		}
	}
	return sum
}

// diskHas reports whether the disk has this many bytes free, or does not say.
func (s *Swarm) diskHas(free int64) bool {
	now, ok := s.cfg.DiskFree()
	return !ok || now >= free
}

// unusedSince returns the payloads that were not used after a time.
func unusedSince(sw *peers, hashes []string, at time.Time) []string {
	return slices.DeleteFunc(slices.Clone(hashes), func(hash string) bool { return sw.LastUse(hash).After(at) })
}

// evict removes payloads while needed returns true, the least recently used first. It keeps those that are shared
// from installed files, because they take no space of their own.
func (s *Swarm) evict(sw *peers, hashes []string, reason string, needed func() bool) {
	hashes = slices.DeleteFunc(slices.Clone(hashes), sw.IsInstalled)
	slices.SortFunc(hashes, func(a, b string) int { return sw.LastUse(a).Compare(sw.LastUse(b)) })
	for _, hash := range hashes {
		if !needed() {
			return
		}
		if err := sw.Remove(hash); err != nil {
			s.cfg.Logger.Warn("seeded payload not removed", "info_hash", hash, telemetry.KeyError, err)
			continue
		}
		s.cfg.Logger.Info("seeded payload removed", "info_hash", hash, "reason", reason)
	}
}
