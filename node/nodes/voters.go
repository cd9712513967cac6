package nodes

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"redflag/api"
	"redflag/consensus"
)

// PathStats is the route that returns a node's position in the Raft log.
const PathStats = "/v1/mesh/stats"

// Machine is what a poll says about the machine of its agent.
type Machine struct {
	// ID is that of api.Agent.Machine.
	ID string
	// From is the host:port that the poll came from, and Addrs are those of api.Link.
	From  string
	Addrs []string
}

// voter is a node that votes, or will once it has caught up.
type voter struct {
	id, machine string
	addrs       []netip.Addr // of its mesh address
}

// VotersBeside returns the IDs of the voting nodes on other machines, if m runs a voting node itself.
func (n *Nodes) VotersBeside(ctx context.Context, m Machine) []string {
	voting := slices.DeleteFunc(n.replica.State().Nodes(), func(node api.Node) bool { return node.NonVoter })
	if len(voting) < 2 {
		return nil
	}
	voters := make([]voter, len(voting))
	for i, node := range voting {
		voters[i] = voter{node.ID, node.Machine, n.resolver.addrsOf(ctx, node.MeshAddr)}
	}
	return m.beside(voters)
}

func (m Machine) beside(voters []voter) (others []string) {
	if !slices.ContainsFunc(voters, func(v voter) bool { return m.runs(v, voters) }) {
		return nil
	}
	for _, v := range voters {
		if !m.runs(v, voters) {
			others = append(others, v.id)
		}
	}
	return others
}

// runs reports whether v, one of all voters, runs on the machine. The machine ID does not always tell: a node in a
// container has none or its own, and the clones of an image can share theirs with a whole fleet.
func (m Machine) runs(v voter, all []voter) bool {
	known := m.ID != "" && v.machine != ""
	switch {
	case slices.ContainsFunc(m.Addrs, v.hasAddr):
		// Any shop may use the node's private address for a machine of its own, whose polls then come from the internet.
		return !known || m.ID == v.machine || v.isAt(m.From) || isNearby(m.From)
	case known && m.ID != v.machine:
		return false
	case known && !slices.ContainsFunc(all, v.isCloneOf):
		return true
	}
	return v.isAt(m.From) // the weakest sign, because all machines behind a NAT router have its address
}

func isNearby(from string) bool {
	addr, _ := netip.ParseAddrPort(from)
	return addr.Addr().IsPrivate() || addr.Addr().IsLoopback()
}

func (v voter) hasAddr(text string) bool {
	addr, _ := netip.ParseAddr(text)
	return slices.Contains(v.addrs, addr)
}

func (v voter) isCloneOf(other voter) bool {
	return v.machine == other.machine && !slices.Equal(v.addrs, other.addrs)
}

// isAt reports whether a connection from a host:port comes from the voter's address. A connection to any loopback
// address comes from localhost.
func (v voter) isAt(from string) bool {
	host, _, _ := net.SplitHostPort(from)
	return v.hasAddr(host) || ((host == "127.0.0.1" || host == "::1") && slices.ContainsFunc(v.addrs, netip.Addr.IsLoopback))
}

// FirstAbsent returns the first of some nodes that the quorum cannot count on, or "". It asks them, because gossip takes
// a while to notice a dead node, and does not know whether a living one has caught up.
func (n *Nodes) FirstAbsent(ctx context.Context, ids []string) string {
	shared, _, _ := n.asking.Do("", func() (any, error) { return n.presentVoters(context.WithoutCancel(ctx)), nil })
	present, _ := shared.([]string)
	for _, id := range ids {
		if !slices.Contains(present, id) {
			return id
		}
	}
	return ""
}

// presentVoters returns the IDs of the nodes that have a vote in Raft, answer, and keep up with the leader.
func (n *Nodes) presentVoters(ctx context.Context) (present []string) {
	cluster := n.replica.Cluster
	status, voters := cluster.Status(), []string{}
	for _, v := range status.Voters {
		voters = append(voters, v.ID)
	}
	answers := Ask[consensus.Stats](ctx, n, Request{Path: PathStats, Only: voters, Quiet: true})
	for _, a := range append(answers, Answer[consensus.Stats]{ID: n.self.ID, Value: cluster.Stats()}) {
		if slices.Contains(voters, a.ID) && cluster.KeepsUp(a.Value, status.CommitIndex) {
			present = append(present, a.ID)
		}
	}
	return present
}
