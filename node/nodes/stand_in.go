package nodes

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/regions/gossip"
)

// A region without a living node is served by a node of another region, its stand-in: with payloads, packages, lists,
// layers and deltas alike. Serves is the only place that decides whose machines a node works for.

const pathRoundTrips = "/v1/mesh/round-trips"

// Serves reports whether this node fetches files, and makes deltas, for the machines of a region. It also serves a
// region that another node stands in for: two nodes can disagree about that for a moment, and no machine must fail for it.
func (n *Nodes) Serves(region string) bool {
	if region == n.replica.Region {
		return true
	}
	return !n.OnDemand(n.replica.ID) && !hasLivingNode(region, n.gossip.Members())
}

// StandIn returns the ID of the node that the machines of a region without a living node should use, or else "".
// Until the leader has chosen one, that is this node: a machine polls it because it was the nearest that answered.
func (n *Nodes) StandIn(region string) string {
	members := n.gossip.Members()
	if hasLivingNode(region, members) {
		return ""
	}
	if c, ok := n.coordinator(region); ok && isAlive(c.Node, members) {
		return c.Node
	}
	if n.OnDemand(n.replica.ID) {
		return ""
	}
	return n.replica.ID
}

// ServedRegions returns the regions for which this node keeps files ahead: its own, and those that it stands in for.
func (n *Nodes) ServedRegions() []string {
	served, members := []string{n.replica.Region}, n.gossip.Members()
	for _, region := range n.replica.State().Regions() {
		if c, _ := n.replica.State().Coordinator(region); c.Node == n.replica.ID && !hasLivingNode(region, members) {
			served = append(served, region)
		}
	}
	return served
}

func hasLivingNode(region string, members []gossip.Member) bool {
	return slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Alive && m.Region == region })
}

func isAlive(id string, members []gossip.Member) bool {
	return slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Alive && m.ID == id })
}

// chooseFor is chooseCoordinator among the nodes that may work for a region. It asks for distances only if a new stand-in
// is needed.
func (n *Nodes) chooseFor(ctx context.Context, region, policy, held string, members []gossip.Member) string {
	pinned, _ := api.PoolPinned(policy)
	members = slices.DeleteFunc(slices.Clone(members), func(m gossip.Member) bool {
		return m.Region != region && m.ID != pinned && n.OnDemand(m.ID)
	})
	var far map[string]time.Duration
	if !hasLivingNode(region, members) && !isAlive(held, members) {
		far = n.farFrom(ctx, region)
	}
	return chooseCoordinator(region, policy, held, members, far)
}

// farFrom returns the round trip that each living node has measured to the nearest node of a region, while that lived.
func (n *Nodes) farFrom(ctx context.Context, region string) map[string]time.Duration {
	measured := Ask[map[string]time.Duration](ctx, n, Request{Path: pathRoundTrips, Ahead: true, Quiet: true})
	measured = append(measured, Answer[map[string]time.Duration]{ID: n.replica.ID, Value: n.gossip.RoundTrips()})
	far := map[string]time.Duration{}
	for _, lost := range n.replica.State().Nodes() {
		if lost.Region != region {
			continue
		}
		for _, from := range measured {
			trip := from.Value[lost.ID]
			if have, known := far[from.ID]; trip > 0 && (!known || trip < have) {
				far[from.ID] = trip
			}
		}
	}
	return far
}

// MeshRoundTrips tells the leader how far this node is from the others.
func (n *Nodes) MeshRoundTrips(*http.Request) (any, error) { return n.gossip.RoundTrips(), nil }
