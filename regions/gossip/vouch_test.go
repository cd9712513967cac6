package gossip

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/memnet"
)

// The test runs the real memberlist, so it also fails if that changes its messages.
func TestVouchingSavesPingsButHidesNoDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		start := func(id, ip string) (*Gossip, *memnet.Host) {
			host := network.Host(ip)
			ln, err := host.Listen(t.Context(), &net.ListenConfig{KeepAlive: -1}, "tcp", ":7420")
			require.NoError(t, err)
			g, err := Start(Config{
				Self: Member{ID: id, Region: "eu", MeshAddr: ln.Addr().String()}, Listener: ln, Logger: hclog.NewNullLogger(),
				Dial:    func(ctx context.Context, addr string) (net.Conn, error) { return host.DialContext(ctx, "tcp", addr) },
				Vouches: func(string) bool { return true },
			})
			require.NoError(t, err)
			_, _ = g.Join([]string{"127.0.0.2:7420"}) // the first has nobody to join
			return g, host
		}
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
