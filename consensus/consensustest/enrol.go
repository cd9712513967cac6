package consensustest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/state"
)

// Signing is a NewCluster option that gives each node a key. After Enrol, the nodes announce their levels with it.
func Signing(cfg *consensus.Config) {
	public, key := keyOf(cfg.NodeID)
	cfg.Sign = func(text []byte) ([]byte, []byte) { return public, ed25519.Sign(key, text) }
}

func keyOf(id string) (public []byte, key ed25519.PrivateKey) {
	seed := sha256.Sum256([]byte(id))
	key = ed25519.NewKeyFromSeed(seed[:])
	public, _ = x509.MarshalPKIXPublicKey(key.Public()) // it knows this type of key
	return public, key
}

// Enrol adds the nodes to the replicated state, and waits until each has announced its level. It needs Signing.
func (c *Cluster) Enrol() {
	c.t.Helper()
	commit := func(typ state.EntryType, body any) {
		result, err := c.Node(c.Leader()).Propose(c.t.Context(), typ, body)
		require.NoError(c.t, err)
		require.NoError(c.t, result.Err())
	}
	secret := make([]byte, sha256.Size)
	commit(state.TypeCreateToken, state.CreateToken{Token: api.Token{ID: "nodes", Kind: api.TokenNode, Seats: c.size()}, SecretHash: secret, TTL: time.Hour})
	for i := range c.size() {
		public, _ := keyOf(name(i))
		node := api.Node{ID: name(i), Region: "eu", MeshAddr: name(i), KeyID: fmt.Sprintf("%x", sha256.Sum256(public))}
		commit(state.TypePutNode, state.PutNode{Node: node, TokenID: "nodes", TokenSecretHash: secret})
		c.eventually(func() bool { return c.Node(i).State().LevelOfNode(name(i)) != 0 }, "node %d announces no level", i)
	}
}
