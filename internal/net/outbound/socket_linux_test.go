package outbound

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func TestUploadsOutlastAReaderThatPauses(t *testing.T) {
	tier.CI(t, "it waits for a timer of the kernel")
	t.Parallel()
	addr := listen(t, func(net.Conn) { <-t.Context().Done() })
	dialers := []*Dialer{{Proxy: Direct, Uploads: true}, newProxy(t).dialer()}
	ended := make(chan error, len(dialers))
	for _, d := range dialers {
		c, err := d.DialContext(t.Context(), "tcp", addr)
		require.NoError(t, err)
		require.NoError(t, c.SetWriteDeadline(time.Now().Add(ackTimeout+3*time.Second)))
		go func() {
			defer c.Close()
			for block := make([]byte, 1<<20); err == nil; {
				_, err = c.Write(block)
			}
			ended <- err
		}()
	}
	for range dialers {
		require.ErrorIs(t, <-ended, os.ErrDeadlineExceeded, "the kernel has not closed the connection")
	}
}
