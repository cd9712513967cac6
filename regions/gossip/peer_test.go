package gossip

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// A stream stays open while packets flow. The transport forgets a peer that has had no packets for
// idleTimeout, and opens a new stream for the next packet.
func TestIdleStreamIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dialled, open atomic.Int32
		tr := &transport{ctx: t.Context(), log: hclog.NewNullLogger(), peers: map[string]*peer{}}
		tr.dialConn = func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			dialled.Add(1)
			open.Add(1)
			go func() {
				_, _ = io.Copy(io.Discard, far)
				open.Add(-1)
			}()
			return near, nil
		}
		sendAndWait := func(d time.Duration) (streams [2]int32) {
			tr.send("node", []byte("ping"))
			time.Sleep(d)
			synctest.Wait()
			return [2]int32{dialled.Load(), open.Load()}
		}
		require.Equal(t, [2]int32{1, 1}, sendAndWait(idleTimeout-time.Second))
		require.Equal(t, [2]int32{1, 1}, sendAndWait(idleTimeout-time.Second))
		require.Equal(t, [2]int32{1, 0}, sendAndWait(idleTimeout))
		require.Empty(t, tr.peers)
		require.Equal(t, [2]int32{2, 1}, sendAndWait(time.Second))
	})
}
