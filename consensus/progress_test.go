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

// The largest message of Raft takes more than a minute over 2 Mbit/s, and arrives. A peer that
// stops reading is still given up after one timeout.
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
