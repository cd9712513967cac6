package health

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/durable"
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
