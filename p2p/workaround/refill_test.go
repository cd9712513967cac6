package workaround

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/anacrolix/torrent"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/stretchr/testify/require"
)

// TestRefill answers one request at a time, and counts how many are outstanding then.
func TestRefill(t *testing.T) {
	const window = 8
	fewest := func(change func(*torrent.ClientConfig)) int {
		least := window
		synctest.Test(t, func(t *testing.T) {
			p, l := newPayload(t, 64), newLibrary(t, change)
			defer l.close()
			l.fetch(p)
			c := l.mustConnect(p.hash)
			go c.write(message(byte(pp.HaveAll)), message(byte(pp.Unchoke)))
			var open [][]byte
			for answered := 0; answered < 4*window; {
				if r, ok := c.await(pp.Request, 300*time.Millisecond); ok {
					open = append(open, r)
					continue
				}
				require.NotEmpty(t, open)
				if answered > window {
					least = min(least, len(open))
				}
				c.write(p.piece(open[0]))
				open = open[1:]
				answered++
			}
		})
		return least
	}
	require.Equal(t, 1, fewest(nil), "the library refills its requests: delete Refill")
	require.Equal(t, window, fewest(func(c *torrent.ClientConfig) {
		c.Callbacks.ReceivedUsefulData = append(c.Callbacks.ReceivedUsefulData, func(e torrent.ReceivedUsefulDataEvent) {
			pc, _ := e.Peer.TryAsPeerConn()
			pc.PeerMaxRequests = window
			Refill(pc)
		})
	}))
}
