package consensus

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// The largest Raft message takes more than a minute at 2 Mbit/s, but still arrives. A peer that
// stops reading is still dropped after one timeout.
func TestLargeMessageCrossesThinLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, perSecond = 16 << 20, 256 << 10
		near, far := net.Pipe()
		go func() {
			for range size / perSecond {
				time.Sleep(time.Second)
				_, _ = io.CopyN(io.Discard, far, perSecond)
			}
		}()
		defer near.Close()
		c := &progressConn{Conn: near, timeout: rpcTimeout}
		require.NoError(t, c.SetDeadline(time.Now().Add(rpcTimeout)))
		_, err := c.Write(make([]byte, size))
		require.NoError(t, err)

		stopped := time.Now()
		_, err = c.Write(make([]byte, size))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, rpcTimeout, time.Since(stopped))
	})
}
