package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/memnet"
)

// The test runs the real memberlist, so it also fails if that changes its messages.
func TestVouchingSavesPingsButHidesNoDeath(t *testing.T) {
	useOneThread(t)
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		start := func(id, ip string) (*Gossip, *memnet.Host) { return startInMemory(t, &network, id, ip) }
		a, _ := start("a", "127.0.0.2")
		b, _ := start("b", "127.0.0.3")
		c, link := start("c", "127.0.0.4")
		defer time.Sleep(time.Minute)
		defer a.Close()
		defer b.Close()

		time.Sleep(5 * time.Minute)
		before := link.Usage()
		time.Sleep(20 * time.Minute)
		require.LessOrEqual(t, link.Usage().Sub(before).Messages, int64(6), "only exchanges of the membership")
		require.True(t, a.Members()[2].Alive)
		require.NotZero(t, a.Members()[2].RTT)

		require.NoError(t, c.Close())
		a.Doubt("c") // and b must not answer for c when a asks it to
		time.Sleep(20 * time.Second)
		require.False(t, a.Members()[2].Alive)
		require.False(t, b.Members()[2].Alive)

		time.Sleep(10 * time.Minute)
		require.Len(t, a.Members(), 2)
		c, _ = start("c", "127.0.0.4")
		defer c.Close()
		time.Sleep(time.Minute)
		require.NotZero(t, a.Members()[2].RTT, "of a node that was forgotten")
	})
}

func TestSplitMalformedPackets(t *testing.T) {
	whole := []byte{msgChecksum, 0, 0, 0, 0, msgCompound, 2, 0, 2, 0, 1, msgPing, 9, msgSuspect}
	require.Equal(t, [][]byte{{msgPing, 9}, {msgSuspect}}, split(whole))
	for n := range whole {
		require.LessOrEqual(t, len(split(whole[:n])), 1)
	}
	require.Empty(t, split([]byte{msgCompound, 1, 0, 0}))
}
