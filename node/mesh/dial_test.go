package mesh

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/trust/pki"
)

func TestPortDialsOnlyNodes(t *testing.T) {
	port := &Port{Nodes: func() []string { return []string{"192.0.2.1:7420", "localhost:7420"} }}
	for addr, want := range map[string]bool{
		"192.0.2.1:7420": true, "localhost:7420": true, "127.0.0.1:7420": true,
		"192.0.2.1:7424": false, "127.0.0.1:7424": false, "192.0.2.2:7420": false, "shop.example:7420": false, "": false,
	} {
		require.Equal(t, want, port.isNode(t.Context(), addr), addr)
	}
	_, err := port.Dial(t.Context(), "127.0.0.1:7424", pki.ALPNSwarm)
	require.ErrorIs(t, err, ErrNotANode)
}
