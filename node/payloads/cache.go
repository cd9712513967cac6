package payloads

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
	"redflag/p2p/plan"
)

// With the setting node.cache_quota a node evicts payloads when they exceed the quota,
// the least recently used first and assigned versions last. It never evicts a payload that is needed now or that
// no other living node has. It fetches an evicted payload again when it is needed.

const (
	// requestTTL is how long a payload is needed after an agent or an operator has
	// requested it. The payload of a running rollout is needed until the rollout ends.
	requestTTL = 10 * time.Minute
	// useInterval is how often a node records which payloads were used.
	useInterval = 10 * time.Second
	// evictPause is the time until the next try after a node could not evict enough. Each try asks
	// the other nodes, so the pause grows with the time for which that has lasted, up to lastEvictPause.
	evictPause     = 5 * time.Second
	lastEvictPause = time.Hour
)

// cache records the use of this node's payloads. Store.mu guards it.
type cache struct {
	excess    string               // the bytes over the quota, and all that decides which payloads can be evicted
	stuck     time.Time            // since when excess has not changed
	requested map[string]time.Time // last request, by info hash
	uploaded  map[string]int64     // bytes sent to peers at the last check, by info hash
	checked   time.Time            // last check of uploaded
	failed    time.Time            // when the node last could not evict enough
	over      int64                // bytes over the quota that cannot be evicted
	quota     int64                // bytes, 0 for no limit
	evicted   int64                // number of payloads since the start
}

// Request marks a payload as needed for requestTTL.
func (p *Store) Request(infoHash string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.known[infoHash]; ok {
		p.cache.requested[infoHash] = time.Now()
	}
}

// RequestFor is Request for an agent of a region. Agents of other regions cannot make a node spend a site's link.
func (p *Store) RequestFor(region, infoHash string) {
	if region == p.replica.Region || !p.OnDemand() {
		p.Request(infoHash)
	}
}

// requested returns the payloads that were requested recently.
func (p *Store) requested(now time.Time) map[string]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]bool{}
	for hash, at := range p.cache.requested {
		if now.Sub(at) < requestTTL {
			out[hash] = true
		}
	}
	return out
}

// neededNow returns the payloads that running rollouts install, those that were requested recently, and those of
// assigned patch sets: they list the files that the node must keep.
func (p *Store) neededNow(now time.Time) map[string]bool {
	running := map[string]bool{}
	for _, r := range p.replica.State().Rollouts() {
		if !r.IsOver() && r.Artifact != "" {
			running[api.TargetPath(r.Artifact, r.Version)] = true
		}
	}
	for _, version := range p.replica.State().AssignedVersions(api.PatchesArtifact) {
		running[api.TargetPath(api.PatchesArtifact, version)] = true
	}
	out := p.requested(now)
	p.mu.Lock()
	defer p.mu.Unlock()
	for hash, a := range p.known {
		// A rollout without a version may install any version.
		if running[api.TargetPath(a.Name, a.Version)] || running[api.TargetPath(a.Name, "")] {
			out[hash] = true
		}
	}
	return out
}

// recordUploads marks the payloads as used that this node has sent to peers since the
// last call.
func (p *Store) recordUploads(now time.Time) {
	p.mu.Lock()
	due := now.Sub(p.cache.checked) >= useInterval
	if due {
		p.cache.checked = now
	}
	p.mu.Unlock()
	if !due {
		return
	}
	for _, hash := range p.Swarm.Complete() {
		s, ok := p.Swarm.Stats(hash)
		if !ok {
			continue
		}
		p.mu.Lock()
		used := s.ToPeers > p.cache.uploaded[hash]
		p.cache.uploaded[hash] = s.ToPeers
		p.mu.Unlock()
		if used {
			p.Use(hash, now)
		}
	}
}

// Use records that a payload was used: of the payloads that may be evicted, the node
// evicts the least recently used first.
func (p *Store) Use(hash string, now time.Time) {
	if err := p.Swarm.Use(hash, now); err != nil {
		p.log.Debug("use of payload not recorded", "info_hash", hash, telemetry.KeyError, err)
	}
}

// BytesHere returns the size of all payloads that are complete or being fetched.
func (p *Store) BytesHere() (n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for hash, a := range p.known {
		if _, busy := p.active[hash]; busy || p.Swarm.Has(hash) {
			n += a.Length
		}
	}
	return n
}

// keepQuota evicts payloads until the rest fits into the quota, together with the
// needed payloads that are still to be fetched.
func (p *Store) keepQuota(ctx context.Context, quota int64, needed map[string]bool, now time.Time) {
	over := p.BytesHere() - quota
	p.mu.Lock()
	var spare []string
	for hash, a := range p.known {
		_, busy := p.active[hash]
		switch {
		case needed[hash] && !busy && !p.Swarm.Has(hash):
			over += a.Length
		case quota > 0 && !needed[hash] && !busy && p.Swarm.Has(hash):
			spare = append(spare, hash)
		}
	}
	p.cache.quota = quota
	if quota == 0 || over <= 0 {
		p.cache.over, p.cache.failed, p.cache.excess = 0, time.Time{}, ""
		p.mu.Unlock()
		return
	}
	slices.Sort(spare)
	if excess := fmt.Sprint(over, spare, p.nodes.Circumstances()); excess != p.cache.excess {
		p.cache.excess, p.cache.stuck = excess, now
	}
	pause := now.Sub(p.cache.failed) < min(max(p.replica.Pause(evictPause), p.cache.failed.Sub(p.cache.stuck)/2), lastEvictPause)
	p.mu.Unlock()
	if pause {
		return
	}
	slices.SortFunc(spare, func(a, b string) int { return p.Swarm.LastUse(a).Compare(p.Swarm.LastUse(b)) })
	if len(spare) > 0 {
		over -= p.evict(ctx, p.assignedLast(spare), over)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cache.over = max(0, over)
	if over > 0 {
		p.cache.failed = now
	}
}

// assignedLast moves the payloads of assigned versions to the end: a new machine may need them at any time.
func (p *Store) assignedLast(hashes []string) []string {
	assigned := map[string]bool{}
	for _, a := range p.replica.State().Assignments() {
		assigned[api.TargetPath(a.Artifact, a.Version)] = true
	}
	var first, last []string
	for _, hash := range hashes {
		if a := p.Artifact(hash); assigned[api.TargetPath(a.Name, a.Version)] {
			last = append(last, hash)
		} else {
			first = append(first, hash)
		}
	}
	return append(first, last...)
}

// evict removes payloads in the given order until the given number of bytes is free.
// It returns the number of bytes that it has freed.
func (p *Store) evict(ctx context.Context, spare []string, bytes int64) (freed int64) {
	others := p.holders(ctx)
	for _, hash := range spare {
		if freed >= bytes {
			break
		}
		if Keeper(hash, append(others[hash], p.replica.ID)) == p.replica.ID {
			continue // the only copy, or the one that the other nodes rely on
		}
		a := p.Artifact(hash)
		if err := p.Swarm.Remove(hash); err != nil {
			p.log.Warn("payload not evicted", "info_hash", hash, telemetry.KeyError, err)
			continue
		}
		p.log.Info("payload evicted", "artifact", a.Name, "version", a.Version, "info_hash", hash, "bytes", a.Length, "also_on", others[hash])
		freed += a.Length
		p.mu.Lock()
		p.cache.evicted++
		delete(p.cache.uploaded, hash)
		p.mu.Unlock()
	}
	return freed
}

// holders asks the other living nodes that are sources for all which payloads they have completely. It returns
// the IDs of the nodes by info hash.
func (p *Store) holders(ctx context.Context) map[string][]string {
	out := map[string][]string{}
	for _, a := range nodes.Ask[api.Health](ctx, p.nodes, nodes.Request{Path: "/v1/mesh/health", Ahead: true}) {
		for _, hash := range a.Value.Seeding {
			out[hash] = append(out[hash], a.ID)
		}
	}
	return out
}

// Keeper picks, among the nodes that have a payload, the node that must not evict it. If nodes see only some
// of the others, several nodes may keep a copy, but at least one always does.
func Keeper(hash string, nodes []string) string { return plan.Keeper(hash, nodes) }

// CacheState returns the quota and the bytes over it that cannot be evicted, and the
// number of payloads that were evicted since the start.
func (p *Store) CacheState() (quota, over, evicted int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cache.quota, p.cache.over, p.cache.evicted
}
