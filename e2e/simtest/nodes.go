package simtest

import (
	"net/http"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Ship is the site that has a node of its own, which does not vote.
const Ship = "ship"

// nodeOf returns the node of a site. It starts that of the ship if there is none yet.
func (f *Fleet) nodeOf(site string) *Node {
	if site != Ship {
		return f.Node
	}
	if f.aboard == nil {
		f.aboard = f.AddNode(true)
	}
	return f.aboard
}

// Sail cuts the ship's link to the shore, or restores it. The ship's machines still reach its node.
func (f *Fleet) Sail(away bool) {
	if f.aboard == nil {
		return
	}
	f.aboard.Host.Partition(away)
	for _, m := range f.Machines {
		if m.Site == Ship {
			m.Host.Partition(away)
			m.note(func(r *Record) { r.AtSea.Set(away) })
		}
	}
}

// FailOver adds two voters, and restarts the first node, so that one of them becomes the leader.
func (f *Fleet) FailOver() {
	f.T.Helper()
	if f.voters != nil {
		return
	}
	f.voters = []*Node{f.AddNode(false), f.AddNode(false)}
	f.await("three voters", func() bool { return f.Node.count(func(n api.Node) bool { return n.Voter }) == 3 })
	f.Node.Stop()
	leads := func(n api.Node) bool { return n.Leader && n.ID != f.Node.Config.ID }
	f.await("another leader", func() bool { return f.voters[0].count(leads) == 1 })
	f.Node.Start()
	f.await("the first node to follow", func() bool { return f.Node.count(leads) == 1 })
}

// FailBack removes the voters that FailOver has added: their heartbeats make each simulated hour expensive.
func (f *Fleet) FailBack() {
	f.T.Helper()
	for _, n := range f.voters {
		n.Stop()
		n.Config.NonVoter = true // one of two voters cannot be removed while it is off
		n.Start()
		f.await(n.Config.ID+" to give up its vote", func() bool {
			return f.Node.count(func(listed api.Node) bool { return listed.ID == n.Config.ID && !listed.Voter }) == 1
		})
		n.Stop()
		f.await("the removal of "+n.Config.ID, func() bool {
			_, _, ok := f.Type("nodes", "remove", n.Config.ID)
			return ok
		})
	}
	f.voters = nil
}

// count returns how many nodes match in the listing of n. A node that does not answer lists none.
func (n *Node) count(matches func(api.Node) bool) int {
	var all []api.Node
	if n.Operator.Do(n.t.Context(), http.MethodGet, "/v1/nodes", nil, &all) != nil {
		return 0
	}
	return len(slices.DeleteFunc(all, func(n api.Node) bool { return !matches(n) }))
}

func (f *Fleet) await(what string, done func() bool) {
	f.T.Helper()
	for end := time.Now().Add(10 * time.Minute); !done(); time.Sleep(15 * time.Second) {
		require.True(f.T, time.Now().Before(end), "waiting for %s", what)
	}
}
