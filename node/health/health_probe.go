package health

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/base/durable"
	"redflag/node/nodes"
)

// probe is the answer of another node, with the difference between the clocks.
type probe struct {
	api.NodeProbe
	skew time.Duration // its clock minus ours
}

// Probe tells another node this node's time, version and configuration.
func (mon *Monitor) Probe(*http.Request) (any, error) { return mon.probe(), nil }

func (mon *Monitor) probe() api.NodeProbe {
	s := mon.replica.Settings()
	return api.NodeProbe{
		Node: mon.replica.ID, Now: mon.cfg.Clock().UTC(), Version: mon.replica.Version,
		SettingsVersion: s.Version, AppliedIndex: mon.replica.State().Applied(),
		RaftTimeout: api.Duration(mon.cfg.RaftTimeout), WantedTimeout: api.Duration(s.Duration(api.SettingClusterRaftTimeout)),
		Unreached: mon.unreachedNodes(),
	}
}

// probeOthers asks the other nodes for their time, version and configuration. It assumes that a node
// has read its clock in the middle between the request and the answer.
func (mon *Monitor) probeOthers(ctx context.Context) {
	probes := map[string]probe{}
	ahead := time.Until(mon.cfg.Clock()) // difference of the clock for health checks
	for _, a := range nodes.Ask[api.NodeProbe](ctx, mon.nodes, nodes.Request{Path: "/v1/mesh/probe"}) {
		probes[a.ID] = probe{NodeProbe: a.Value, skew: a.Value.Now.Sub(a.At.Add(ahead))}
	}
	all := mon.nodes.All()
	mon.mu.Lock()
	defer mon.mu.Unlock()
	mon.probes = probes
	mon.countUnreached(all, probes)
}

// Probes compare what rarely changes, so a node sends them only when it has a reason. All figures count rounds
// of probeRound.
const (
	// probesInARow follow each reason. Another node needs roundsUnreached of them to notice a wrong address.
	probesInARow = roundsUnreached + 2
	// While something is wrong, the pause between two probes doubles up to longestTroubled.
	longestTroubled = int(10 * time.Minute / probeRound)
	// longestCalm is the pause without any reason. Only a clock that drifts needs these probes.
	longestCalm = int(6 * time.Hour / probeRound)
)

// situation is what a node knows about the need for probes.
type situation struct {
	circumstances string
	// clockSet is how far the clock has been set since the start, and tolerance how much of that matters.
	clockSet, tolerance time.Duration
	// troubled says that the last probes have found something, or that the node is behind the leader.
	troubled bool
}

func (mon *Monitor) situation() situation {
	now, tolerance := mon.cfg.Clock(), mon.replica.Settings().Duration(api.SettingHealthClock)
	s := situation{
		circumstances: mon.nodes.Circumstances(),
		clockSet:      now.Round(0).Sub(mon.created.Round(0)) - time.Since(mon.created), tolerance: tolerance / 2,
		troubled: !mon.replica.Cluster.IsLeader() && now.Sub(mon.replica.State().LastTick()).Abs() > consensus.IdleTick+probeRound,
	}
	living := len(mon.nodes.AliveByID())
	mon.mu.Lock()
	defer mon.mu.Unlock()
	s.troubled = s.troubled || len(mon.probes) < living-1
	for _, p := range mon.probes {
		s.troubled = s.troubled || p.skew.Abs() > tolerance || slices.Contains(p.Unreached, mon.replica.ID)
	}
	return s
}

// probePlan decides in which rounds a node probes the others.
type probePlan struct {
	reason situation // when the last row of probes began
	left   int       // probes of that row
	idle   int       // rounds since the last probe
	pause  int       // rounds to leave out while something is wrong
}

// due is called once in each round.
func (p *probePlan) due(s situation) bool {
	if s.circumstances != p.reason.circumstances || (s.clockSet-p.reason.clockSet).Abs() > s.tolerance || p.idle >= longestCalm {
		p.reason, p.left, p.pause = s, probesInARow, 0
	}
	if !s.troubled {
		p.pause = 0
	}
	switch {
	case p.left > 0:
		p.left--
	case s.troubled && p.idle >= p.pause:
		p.pause = min(2*p.pause+1, longestTroubled)
	default:
		p.idle++
		return false
	}
	p.idle = 0
	return true
}

// writeTimes are the durations of the last three synced writes, the newest first.
type writeTimes [3]time.Duration

func (w writeTimes) with(newest time.Duration) writeTimes { return writeTimes{newest, w[0], w[1]} }

// median ignores a single slow write, which happens on any disk while another program writes a large file.
func (w writeTimes) median() time.Duration {
	slices.Sort(w[:])
	return w[1]
}

// timeDisk measures the duration of a small synced write, as the Raft log makes them.
func (mon *Monitor) timeDisk() {
	began := time.Now()
	err := durable.WriteFile(mon.replica.Path("health.probe"), make([]byte, 4<<10), 0o600)
	took := time.Since(began)
	mon.mu.Lock()
	defer mon.mu.Unlock()
	mon.fsyncs, mon.fsErr = mon.fsyncs.with(took), err
}
