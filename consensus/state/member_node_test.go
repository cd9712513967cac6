package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNodeRecordsItsMachine(t *testing.T) {
	r := newRig(t)
	on := func(machine string) PutNode {
		e := firstNode
		e.Node.Machine = machine
		return e
	}
	machineOf := func(id string) string {
		n, ok := r.Node(id)
		require.True(t, ok)
		return n.Machine
	}
	r.must(firstNode, announce("n1", Floor))
	require.True(t, r.IsTooNewChange(on(hexDigest("a"))))
	require.False(t, r.IsTooNewChange(on("")))
	r.must(on(hexDigest("a")))
	require.Empty(t, machineOf("n1"), "the last release ignores the field")

	r.must(announce("n1", Level))
	for _, machine := range []string{hexDigest("a"), "", hexDigest("b")} {
		r.must(on(machine))
		require.Equal(t, machine, machineOf("n1"))
	}
	r.refuses(api.CodeInvalid, on("a"))

	r.must(token("t1", api.TokenNode, 1, nil), PutNode{
		Node:    api.Node{ID: "n2", Region: "eu", MeshAddr: "n2:7420", KeyID: nodeKeys["n2"].id, Machine: hexDigest("b")},
		TokenID: "t1", TokenSecretHash: digest("t1"),
	})
	require.Empty(t, machineOf("n2"), "any node can propose an enrolment")
}
