package nodes

import (
	"slices"

	"redflag/api"
)

// CutOff reports whether this node's state is out of date, and it reaches neither a leader nor a majority of the voters.
// Such a node goes on with what needs no leader. A node that sees a majority is only behind: it sends its
// agents to the others.
func (n *Nodes) CutOff() bool {
	return n.replica.Leaderless() && n.inMinority()
}

func (n *Nodes) inMinority() bool {
	voters, alive := n.replica.Cluster.Status().Voters, 0
	members := n.gossip.Members()
	for _, v := range voters {
		for _, m := range members {
			if m.ID == v.ID && m.Alive {
				alive++
			}
		}
	}
	return len(voters) > 0 && 2*alive <= len(voters)
}

// beyondTheCut returns the enrolled nodes that are not among the living, if this node is in a minority. They
// may be well, and agents may be able to reach them.
func (n *Nodes) beyondTheCut(living []api.NodeAddr) (out []api.NodeAddr) {
	if n.replica.Cluster.HasLeader() || !n.inMinority() {
		return nil
	}
	for _, m := range n.replica.State().Nodes() {
		if !slices.ContainsFunc(living, func(a api.NodeAddr) bool { return a.ID == m.ID }) {
			out = append(out, api.NodeAddr{ID: m.ID, Region: m.Region, Addr: m.MeshAddr})
		}
	}
	return out
}
