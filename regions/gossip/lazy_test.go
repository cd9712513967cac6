package gossip

import (
	"context"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/base/backoff"
	"redflag/internal/testing/memnet"
)

func TestMemberlistStartsAtTheFirstContact(t *testing.T) {
	useOneThread(t)
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		defer time.Sleep(time.Minute)
		a, _ := startInMemory(t, &network, "a", "127.0.0.2")
		defer a.Close()
		require.NoError(t, a.SetLoad(50))
		time.Sleep(time.Hour)
		require.Nil(t, a.list.running())
		require.Equal(t, []Member{{ID: "a", Region: "eu", MeshAddr: a.self, Load: 50, Alive: true}}, a.Members())

		b, _ := startInMemory(t, &network, "b", "127.0.0.3")
		defer b.Close()
		for range backoff.Rounds(t.Context(), 0, a.Changes()) {
			if len(a.Members()) == 2 {
				break
			}
		}
		require.Equal(t, 50, b.Members()[0].Load)
	})
}

// startInMemory starts a member that vouches for all others, and joins the one at 127.0.0.2.
func startInMemory(t *testing.T, network *memnet.Net, id, ip string) (*Gossip, *memnet.Host) {
	t.Helper()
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

// useOneThread runs the rest of a test on one thread. The timers of a synctest bubble share one context of the race detector,
// which crashes if two threads fire them at once (see Go issue 78156). The tickers of several memberlists are due together.
func useOneThread(t *testing.T) {
	t.Helper()
	threads := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(threads) })
}
