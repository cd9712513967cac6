package p2p

import (
	"io"
	"net"
	"testing"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/stretchr/testify/require"

	"redflag/p2p/peers"
	"redflag/p2p/plan"
)

func TestGreetingIsBoundToTheCertificate(t *testing.T) {
	for _, tc := range []struct {
		speaks string
		want   error
	}{{"agent-1", nil}, {"agent-2", errWrongID}} {
		near, far := net.Pipe()
		id := peers.ClientID(tc.speaks)
		go func() {
			_, _ = far.Write(append(make([]byte, handshakeSize-len(id)), id[:]...))
			_, _ = far.Write([]byte("more"))
			_ = far.Close()
		}()
		c := &conn{Conn: near, peer: peers.Peer{ID: "agent-1"}, swarm: &Swarm{}, handshake: make([]byte, 0, handshakeSize)}
		var err error
		for n := 0; n < handshakeSize && err == nil; {
			var k int
			k, err = c.Read(make([]byte, 30))
			n += k
		}
		require.ErrorIs(t, err, tc.want)
	}
}

// Machines of a site begin a download at the same moment. The library looks for the torrent after the handshake.
func TestDownloadBeginsDuringAHandshake(t *testing.T) {
	near, far := net.Pipe()
	id := peers.ClientID("till-2")
	go func() {
		_, _ = far.Write(append(make([]byte, handshakeSize-len(id)), id[:]...))
		_ = far.Close()
	}()
	s := &Swarm{registry: peers.NewRegistry()}
	c := &conn{Conn: near, peer: peers.Peer{ID: "till-2", Near: true}, swarm: s, handshake: make([]byte, 0, handshakeSize)}
	_, err := io.ReadFull(c, make([]byte, handshakeSize))
	require.NoError(t, err)

	division := plan.NewDivision("till-1", 1, func(int) bool { return false })
	s.shares = map[metainfo.Hash]*share{{}: {conns: connSet{division: division}}}
	_, err = io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, 1, division.Neighbours())
}
