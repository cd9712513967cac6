package consensus

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/memnet"
	"redflag/trust/pki"
)

// alone starts the only node of a cluster. Its wall clock is ahead by skew. It needs a bubble of package synctest.
func alone(t *testing.T, skew *atomic.Int64) *Cluster {
	t.Helper()
	var network memnet.Net
	host := network.Host("127.0.0.2")
	ln, err := host.Listen(t.Context(), &net.ListenConfig{}, "tcp", ":7420")
	require.NoError(t, err)
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	der, err := x509.MarshalPKIXPublicKey(public)
	require.NoError(t, err)
	ca, err := pki.NewAuthority("rf-test", time.Now())
	require.NoError(t, err)
	c, err := Open(Config{
		NodeID: "n1", Addr: ln.Addr().String(), Dir: t.TempDir(), Listener: ln,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.DialContext(ctx, "tcp", addr) },
		Now:  func() time.Time { return time.Now().Add(time.Duration(skew.Load())) },
		Sign: func(text []byte) ([]byte, []byte) { return der, ed25519.Sign(private, text) },
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, c.Close(t.Context()))
		time.Sleep(time.Hour) // for the timers of libraries
	})
	require.NoError(t, c.Bootstrap())
	time.Sleep(5 * time.Second)
	commit(t, c, state.TypeInitCluster, state.InitCluster{ClusterID: "rf-test", Authorities: ca.CertificatePEM(), OperatorTokenHash: pki.HashSecret("secret")})
	commit(t, c, state.TypePutNode, state.PutNode{Node: api.Node{ID: "n1", Region: "eu", MeshAddr: ln.Addr().String(), KeyID: fmt.Sprintf("%x", sha256.Sum256(der))}})
	time.Sleep(time.Minute)
	require.Equal(t, state.Level, c.State().Level())
	return c
}

func commit(t *testing.T, c *Cluster, typ state.EntryType, body any) {
	t.Helper()
	result, err := c.Propose(t.Context(), typ, body)
	require.NoError(t, err)
	require.NoError(t, result.Err())
}

func TestOnlyNodeRarelyTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := alone(t, new(atomic.Int64))
		before := c.State().Applied()
		time.Sleep(4*loneTick + time.Minute)
		require.EqualValues(t, 4, c.State().Applied()-before)
		require.Greater(t, c.SinceTick(), IdleTick)
		require.Zero(t, c.Stale())

		w, err := c.NewSnapshot()
		require.NoError(t, err)
		require.NoError(t, w.Close())
		require.WithinDuration(t, time.Now(), c.State().LastTick(), 0, "the time of the snapshot")

		time.Sleep(time.Minute)
		require.NoError(t, c.JoinNonVoter(t.Context(), "n2", "127.0.0.3:7420"))
		for range 100 {
			require.LessOrEqual(t, c.Stale(), IdleTick+tickInterval, "while a second node joins")
			time.Sleep(time.Second)
		}
		require.LessOrEqual(t, c.SinceTick(), IdleTick+tickInterval)
	})
}

func TestOnlyNodeTicksWhenItsClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skew atomic.Int64
		c := alone(t, &skew)
		changed := c.Changed()
		skew.Store(int64(time.Minute))
		time.Sleep(tickInterval + tickRest)
		require.Less(t, c.SinceTick(), IdleTick)
		<-changed
	})
}

func TestOnlyNodeExpiresInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := alone(t, new(atomic.Int64))
		const lasts = loneTick / 3
		commit(t, c, state.TypeEditSettings, state.EditSettings{
			Values: map[api.SettingKey]string{api.SettingDebug: "true"}, For: lasts,
		})
		time.Sleep(lasts - time.Second)
		require.True(t, c.State().Settings().Bool(api.SettingDebug))
		time.Sleep(time.Second + tickInterval)
		require.False(t, c.State().Settings().Bool(api.SettingDebug))
	})
}
