package requests

import (
	"testing"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p/plan"
)

func TestOnlyAFastDownloadHasLargeBatches(t *testing.T) {
	var w Window
	peer := new(torrent.PeerConn)
	now := time.Now()
	receive := func(blocksPerSecond, budget int) int {
		for range 2 * blocksPerSecond {
			now = now.Add(time.Second / time.Duration(blocksPerSecond))
			w.BlockArrived(peer, now, budget)
		}
		return peer.PeerMaxRequests
	}
	unlimited := Budget(api.Unlimited)
	require.Equal(t, plan.MaxRequests, w.Add(peer, unlimited))
	require.Equal(t, plan.MaxRequests, receive(fastRate/2, unlimited))
	require.Equal(t, maxBatch, receive(4*fastRate, unlimited))
	silent := new(torrent.PeerConn)
	w.Add(silent, unlimited)
	require.Equal(t, maxBatch, receive(4*fastRate, unlimited))
	require.Equal(t, plan.MaxRequests/2, silent.PeerMaxRequests, "a slow peer beside a fast one")
	w.Remove(silent, unlimited)
	require.Equal(t, minBudget, receive(4*fastRate, minBudget), "a rate limit comes first")
	require.Equal(t, plan.MaxRequests, receive(fastRate/2, unlimited))
}
