package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica"
)

// n2 reaches n1, but n1 does not reach n2. At the address of n3, n1 itself answers.
func TestOthersCheckTheAddress(t *testing.T) {
	n1 := &Monitor{replica: &replica.Replica{Self: replica.Self{ID: "n1"}}}
	nodes := []api.Node{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4"}}
	answers := map[string]probe{"n3": {NodeProbe: api.NodeProbe{Node: "n1"}}, "n4": {NodeProbe: api.NodeProbe{Node: "n4"}}}
	for range roundsUnreached {
		require.Empty(t, n1.unreachedNodes())
		n1.countUnreached(nodes, answers)
	}
	require.ElementsMatch(t, []string{"n2", "n3"}, n1.unreachedNodes())

	n2 := &Monitor{replica: &replica.Replica{Self: replica.Self{ID: "n2", MeshAddr: "127.0.1.1:7420"}}}
	found := checkAddress(n2, &healthView{probes: map[string]probe{"n1": {NodeProbe: api.NodeProbe{Unreached: n1.unreachedNodes()}}}})
	require.Equal(t, api.StatusWarn, found.Status)
	require.Equal(t, "n1 cannot connect to this node at 127.0.1.1:7420", found.Detail)
	require.Equal(t, api.StatusOK, checkAddress(n2, &healthView{}).Status)
}
