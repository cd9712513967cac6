package p2p_test

import (
	"testing"

	"redflag/internal/testing/tier"
	"redflag/p2p/p2ptest"
)

// The library considers the rarest pieces first. A node that offers single pieces
// leaves most of them without a peer.
func TestFetchOfManyPiecesFromANodeThatOffersThem(t *testing.T) {
	tier.CI(t, "needs a payload beyond the 64 MiB that the library considers")
	w := p2ptest.NewWorld(t)
	want := content(t, 72<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	w.Join(node("node-1", "eu"), p2ptest.Options{}).Seed(t, torrent, want)
	fetchAll(t, torrent, []*p2ptest.Machine{w.Join(agent(0), p2ptest.Options{})})
}
