package nodes

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/consensustest"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/replica"
)

func TestMachineIsAnnouncedWhenTheLevelRises(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	der, err := x509.MarshalPKIXPublicKey(public)
	require.NoError(t, err)
	self := api.Node{ID: consensustest.Name(0), Region: "eu", MeshAddr: "127.0.0.1:7420", KeyID: fmt.Sprintf("%x", sha256.Sum256(der))}
	rp := &replica.Replica{Self: replica.Self{ID: self.ID, Speedup: 100}, Cluster: consensustest.NewCluster(t, 1).Node(0)}
	announce := func(level int) {
		signature := ed25519.Sign(private, state.LevelClaim(self.ID, level))
		_, err := rp.Propose(t.Context(), state.TypeAnnounce, state.Announce{NodeID: self.ID, Level: level, PublicKey: der, Signature: signature})
		require.NoError(t, err)
	}
	stored := func() api.Node {
		n, _ := rp.State().Node(self.ID)
		return n
	}
	_, err = rp.Propose(t.Context(), state.TypePutNode, state.PutNode{Node: self})
	require.NoError(t, err)
	announce(state.Floor)

	self.MeshAddr, self.Machine = "127.0.0.1:7430", strings.Repeat("a", 64)
	done := make(chan error, 1)
	go func() {
		done <- New(Config{Replica: rp, Self: self, Logger: hclog.NewNullLogger()}).AnnounceSelf(t.Context())
	}()
	require.Eventually(t, func() bool { return stored().MeshAddr == self.MeshAddr }, testwait.Patience, time.Millisecond, "the move does not wait")
	require.Empty(t, stored().Machine)

	announce(state.Level)
	require.Eventually(t, func() bool { return stored().Machine == self.Machine }, testwait.Patience, time.Millisecond)
	require.NoError(t, <-done)
}
