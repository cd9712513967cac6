package p2p

import (
	"testing"

	"redflag/p2p/peers"

	"github.com/stretchr/testify/require"
)

func TestLedgerSetsTheLikelyLiarAside(t *testing.T) {
	l := newLedger(peers.Peer{ID: "me", Region: "eu"})
	honest := peers.Peer{ID: "a-honest", Region: "eu"}
	far := peers.Peer{ID: "far", Region: "us", Node: true}
	liar := peers.Peer{ID: "liar", Region: "eu"}
	l.addReceived(0, honest, 10)
	l.addReceived(0, far, 5)
	l.pieceVerified(0)

	for piece := range 3 {
		l.addReceived(piece, honest, 10)
		l.addReceived(piece, liar, 10)
	}
	senders, suspect := l.pieceCorrupt(0)
	require.Equal(t, []string{"a-honest", "liar"}, senders)
	require.Empty(t, suspect, "once is no pattern")
	_, suspect = l.pieceCorrupt(1)
	require.Equal(t, "liar", suspect)
	_, suspect = l.pieceCorrupt(2)
	require.Empty(t, suspect, "one at a time")

	sums := l.totals(false)
	require.EqualValues(t, 10, sums.FromPeers)
	require.EqualValues(t, 5, sums.FromNodes)
	require.EqualValues(t, 5, sums.FromOtherRegions)
	require.EqualValues(t, 60, sums.Corrupt)
}
