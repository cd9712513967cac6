package node

// nodeAddresses returns every address at which a node of the cluster may be. They are all that the mesh port dials.
// It works while the node starts too.
func (n *Node) nodeAddresses() []string {
	addrs := append(n.identity.FirstNodes(), n.identity.VotingPeers()...)
	if cluster := n.cluster.Load(); cluster != nil {
		for _, server := range cluster.Status().Servers() {
			addrs = append(addrs, server.Addr)
		}
		for _, enrolled := range cluster.State().Nodes() {
			addrs = append(addrs, enrolled.MeshAddr)
		}
	}
	if g := n.gossip.Load(); g != nil {
		for _, m := range g.Members() {
			addrs = append(addrs, m.MeshAddr)
		}
	}
	return addrs
}
