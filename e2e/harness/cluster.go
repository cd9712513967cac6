package harness

import (
	"encoding/json"
	"slices"

	"redflag/api"
)

// NodeView is a line of redflag nodes.
type NodeView struct {
	ID       string `json:"id"`
	MeshAddr string `json:"mesh_addr"`
	Alive    bool   `json:"alive"`
	Leader   bool   `json:"leader"`
	Voter    bool   `json:"voter"`
}

// Cluster starts three nodes in three regions and waits until all vote.
func (m *Mesh) Cluster() map[string]*Proc {
	m.T.Helper()
	procs := map[string]*Proc{"n1": m.Found()}
	token := m.Run("token", "create", "--kind", "node", "--seats", "2")
	procs["n2"] = m.Node("n2", "us", "--join", procs["n1"].Runtime.Mesh, "--token", token)
	procs["n3"] = m.Node("n3", "ap", "--join", procs["n1"].Runtime.Mesh, "--token", token)
	m.Eventually("three nodes vote", func() bool { return m.Voters(procs["n1"]) == 3 })
	return procs
}

// Nodes returns the members of the cluster, as one node sees them.
func (m *Mesh) Nodes(via *Proc) []NodeView {
	var nodes []NodeView
	m.RunJSON(&nodes, "nodes", "--server", via.Runtime.API)
	return nodes
}

// Leader waits until one node knows a leader, and returns the leader's ID and those of the other nodes.
func (m *Mesh) Leader(via *Proc) (leader string, others []string) {
	m.T.Helper()
	m.Eventually("there is a leader", func() bool {
		others = nil
		for _, n := range m.Nodes(via) {
			if n.Leader {
				leader = n.ID
			} else {
				others = append(others, n.ID)
			}
		}
		return leader != ""
	})
	return leader, others
}

// Voters counts the live voters that one node sees.
func (m *Mesh) Voters(via *Proc) int {
	return len(slices.DeleteFunc(m.Nodes(via), func(n NodeView) bool { return !n.Voter || !n.Alive }))
}

// HealthOf returns the health that a node reports, or the zero value if it does not answer.
func (m *Mesh) HealthOf(id string) api.Health {
	var all []api.Health
	out, _, _ := m.Try("health", "--json") // health exits non-zero if there are problems
	_ = json.Unmarshal([]byte(out), &all)
	for _, h := range all {
		if h.Node == id {
			return h
		}
	}
	return api.Health{}
}
