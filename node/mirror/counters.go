package mirror

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"redflag/api"
	"redflag/node/nodes"
)

type counter = atomic.Int64

// counters counts what the mirror has done since the node started.
type counters struct {
	requests, hits                      counter
	fromOrigins, fromRegions, fromNodes counter // bytes received

	mu    sync.Mutex
	usage api.MirrorUsage // reported by agents
}

func (c *counters) agents(u api.MirrorUsage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usage.Add(u)
}

// Received returns the bytes that the mirror has fetched since the node started.
func (m *Mirror) Received() int64 {
	return m.counters.fromOrigins.Load() + m.counters.fromRegions.Load() + m.counters.fromNodes.Load()
}

// maxLargest is the number of contents in a list of the largest.
const maxLargest = 20

// State returns the figures of this node's mirror.
func (m *Mirror) State() api.MirrorNode {
	items := m.store.Items()
	used, evicted := m.store.Used()
	out := api.MirrorNode{
		Node: m.replica.ID, Region: m.replica.Region, Contents: len(items), Bytes: used, Evicted: evicted,
		Quota:    m.replica.Settings().Bytes(api.SettingNodeMirror),
		Requests: m.counters.requests.Load(), Hits: m.counters.hits.Load(),
		FromOrigins: m.counters.fromOrigins.Load(), FromRegions: m.counters.fromRegions.Load(), FromNodes: m.counters.fromNodes.Load(),
		Largest: []api.MirrorContent{},
	}
	m.counters.mu.Lock()
	out.Agents = m.counters.usage
	m.counters.mu.Unlock()
	for _, item := range items {
		out.Largest = append(out.Largest, api.MirrorContent{SHA256: item.SHA256, Name: item.Name, Bytes: item.Size, LastUse: item.LastUse.UTC()})
	}
	slices.SortFunc(out.Largest, func(a, b api.MirrorContent) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.SHA256, b.SHA256))
	})
	out.Largest = out.Largest[:min(len(out.Largest), maxLargest)]
	return out
}

// MeshState tells another node the figures of this one.
func (m *Mirror) MeshState(*http.Request) (any, error) { return m.State(), nil }

// Show returns the figures of all living nodes, sorted by region and node.
func (m *Mirror) Show(r *http.Request) (any, error) {
	all := []api.MirrorNode{m.State()}
	for _, a := range nodes.Ask[api.MirrorNode](r.Context(), m.nodes, nodes.Request{Path: "/v1/mesh/mirror"}) {
		all = append(all, a.Value)
	}
	slices.SortFunc(all, func(a, b api.MirrorNode) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return all, nil
}
