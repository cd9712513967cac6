package p2p_test

import (
	"encoding/hex"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/p2ptest"
)

// A machine whose router has a new address cannot close its old connection.
func TestANewConnectionReplacesTheDeadOne(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 1<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	seed := w.Join(node("node-1", "eu"), p2ptest.Options{})
	seed.Seed(t, torrent, want)
	hash, _ := hex.DecodeString(torrent.InfoHash)
	self := p2p.ClientID("agent-1")
	hello := slices.Concat([]byte("\x13BitTorrent protocol"), []byte{7: 4}, hash, self[:])
	connect := func() net.Conn {
		c := w.Dial(agent(1), seed)
		require.NoError(t, c.SetDeadline(time.Now().Add(testwait.Patience)))
		_, err := c.Write(hello)
		require.NoError(t, err)
		_, err = io.ReadFull(c, make([]byte, len(hello)+1))
		require.NoError(t, err, "a message follows the handshake")
		return c
	}

	dead := connect()
	connect()
	_, err := io.Copy(io.Discard, dead)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the node closes the first one")
}
