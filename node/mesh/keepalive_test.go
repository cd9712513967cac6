package mesh

import (
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust/pki"
)

func TestKeepAlivesAreFrequentOnlyThroughRoutersThatForget(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		err     error
		want    time.Duration
	}{
		"the first keep-alive is refused":    {rareKeepAlive, syscall.ECONNRESET, oftenKeepAlive},
		"the first keep-alive gets lost":     {rareKeepAlive + keepAliveTries*keepAlivePause, syscall.ETIMEDOUT, oftenKeepAlive},
		"a request after a pause is refused": {40 * time.Second, syscall.ECONNRESET, oftenKeepAlive},
		"the link fails later":               {20 * time.Minute, syscall.ETIMEDOUT, rareKeepAlive},
		"a busy connection breaks":           {time.Second, syscall.ECONNRESET, rareKeepAlive},
		"the other node stops":               {rareKeepAlive, io.EOF, rareKeepAlive},
	} {
		synctest.Test(t, func(t *testing.T) {
			var k keepAlives
			k.broke("ship:7420", c.silence, &net.OpError{Op: "read", Err: c.err})
			var live liveConns
			dial := func(addr string, want time.Duration) net.Conn {
				raw, _ := net.Pipe()
				wire := &dialedConn{liveConn: live.track(raw), of: &k, addr: addr}
				require.Equal(t, want, k.choose(nil, wire, pki.ALPNHTTP), name)
				return wire
			}
			held := dial("ship:7420", c.want)
			time.Sleep(forgetfulFor)
			dial("eu1:7420", rareKeepAlive)
			require.NoError(t, dial("ship:7420", c.want).Close())
			require.NoError(t, held.Close())
			dial("ship:7420", rareKeepAlive)
		})
	}
}
