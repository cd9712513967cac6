package nodes

import (
	"slices"

	"redflag/api"
	"redflag/p2p/plan"
	"redflag/regions/gossip"
)

// A node that fetches on demand, such as one on a ship, works for the machines that poll it and for nobody else.
// Other nodes do not share work with it, and one region supplies it with what a thin link cannot make: deltas.

// OnDemand reports whether a node fetches only what its machines ask for.
func (n *Nodes) OnDemand(id string) bool { return n.Behind(id) != "" }

// Fellows returns the living nodes with which this node shares the work for its region, itself included, by ID.
func (n *Nodes) Fellows() []gossip.Member {
	behind := n.Behind(n.replica.ID)
	return slices.DeleteFunc(n.AliveByID(), func(m gossip.Member) bool { return m.Region != n.replica.Region || n.Behind(m.ID) != behind })
}

// Supplying returns the region that makes the deltas for the machines of a region: that region itself, unless all of its
// nodes fetch on demand. All nodes choose the same one, because it has to keep the bases.
func (n *Nodes) Supplying(region string) string {
	var others []string
	for _, m := range n.AliveByID() {
		if enrolled, _ := n.replica.State().Node(m.ID); m.Region == region && !n.OnDemand(m.ID) {
			return region
		} else if !enrolled.NonVoter {
			others = append(others, m.Region)
		}
	}
	// A ship keeps its supplier, and so its bases, while its link is down.
	onDemand := slices.ContainsFunc(n.replica.State().Nodes(), func(m api.Node) bool { return m.Region == region && n.OnDemand(m.ID) })
	if !onDemand || len(others) == 0 {
		return region
	}
	return plan.Keeper(region, others)
}

// Supplier returns the node to which this node passes its machines' requests about a file, which key names. ok is false
// unless this node fetches on demand, and such a node is alive.
func (n *Nodes) Supplier(key string) (_ gossip.Member, ok bool) {
	if !n.OnDemand(n.replica.ID) {
		return gossip.Member{}, false
	}
	region := n.Supplying(n.replica.Region)
	return Keeper(key, slices.DeleteFunc(n.AliveByID(), func(m gossip.Member) bool { return m.Region != region || n.OnDemand(m.ID) }))
}

// Keeper returns the one of some nodes that is responsible for a key, and false if there is none.
func Keeper(key string, among []gossip.Member) (_ gossip.Member, ok bool) {
	var ids []string
	for _, m := range among {
		ids = append(ids, m.ID)
	}
	if len(ids) == 0 {
		return gossip.Member{}, false
	}
	return among[slices.Index(ids, plan.Keeper(key, ids))], true
}
