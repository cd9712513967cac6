package swarm

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/p2p"
)

// reportFor is how long polls report on a payload after its last traffic.
const reportFor = 10 * time.Minute

// Reporter reports the transfers in the swarm to the nodes.
type Reporter struct {
	swarm *Swarm

	mu      sync.Mutex        // the test of a new binary asks for a report beside the polls
	samples map[string]sample // by info hash
}

// NewReporter returns a reporter for s.
func NewReporter(s *Swarm) *Reporter { return &Reporter{swarm: s} }

// sample is the previous state of a payload, for computing rates.
type sample struct {
	stats p2p.Stats
	at    time.Time
	// What the caps have counted, for all payloads. Traffic within the site is not in it.
	down, up int64
	changed  time.Time // time of the last change
}

// Report returns the payloads with recent traffic, the latest first.
func (a *Reporter) Report() []api.SwarmMember {
	a.swarm.mu.Lock()
	sw := a.swarm.opened
	a.swarm.mu.Unlock()
	if sw == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	now, seen, limits := time.Now(), map[string]sample{}, a.swarm.cfg.Limits
	var out []api.SwarmMember
	for _, hash := range sw.Shares() {
		stats, ok := sw.Stats(hash)
		if !ok {
			continue
		}
		last := a.samples[hash]
		next := sample{stats: stats, at: now, changed: last.changed}
		next.down, next.up = limits.fetched()
		if stats.Done != last.stats.Done || stats.ToPeers != last.stats.ToPeers {
			next.changed = now
		}
		seen[hash] = next
		if now.Sub(next.changed) < reportFor {
			out = append(out, a.member(hash, last, next))
		}
	}
	a.samples = seen
	slices.SortFunc(out, func(x, y api.SwarmMember) int {
		return cmp.Or(seen[y.InfoHash].changed.Compare(seen[x.InfoHash].changed), cmp.Compare(x.InfoHash, y.InfoHash))
	})
	return out[:min(len(out), api.MaxSwarms)]
}

func (a *Reporter) member(hash string, last, next sample) api.SwarmMember {
	s := next.stats
	m := api.SwarmMember{
		InfoHash: hash, Transfer: s.Transfer, FromSite: s.FromSite, ToSite: s.ToSite, Neighbours: s.Neighbours, Wasted: s.Wasted, Corrupt: s.Corrupt,
		Peers: s.Peers, Sources: s.Sources, Banned: s.Banned, Took: api.Duration(s.Took),
		Download: api.SwarmRate{Cap: a.swarm.cfg.Limits.Download()},
		Upload:   api.SwarmRate{Cap: a.swarm.cfg.Limits.upload.Rate()},
	}
	if d := next.at.Sub(last.at).Seconds(); !last.at.IsZero() && d > 0 {
		rate := func(payload, counted int64) api.Rate { return api.Rate(float64(max(0, min(payload, counted))) * 8 / d) }
		m.Download.Now = rate(s.Done-last.stats.Done, next.down-last.down)
		m.Upload.Now = rate(s.ToPeers-last.stats.ToPeers, next.up-last.up)
	}
	return m
}
