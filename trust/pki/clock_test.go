package pki

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The clock was a year ahead when the cluster was bootstrapped, and has since been corrected.
func TestAuthorityFromTheFuture(t *testing.T) {
	now := time.Now()
	a, err := NewAuthority("c1", now.Add(365*24*time.Hour))
	require.NoError(t, err)
	node, agent := enrol(t, a, RoleNode), enrol(t, a, RoleAgent)
	require.False(t, handshake(t, node.ServerTLS(ALPNHTTP), agent.NodeClientTLS(ALPNHTTP)).refused())
}
