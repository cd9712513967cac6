package mesh

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"redflag/internal/wire/shortpoll"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
)

// One address cannot use up the connections of all.
func TestOneAddressLeavesRoomForOthers(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	m := New(ln, nil, hclog.NewNullLogger())
	from := func(ip string) bool { return m.mayConnect(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}) }
	refused := 0
	for range 10 * handshakeBurst {
		if !from("10.0.0.1") {
			refused++
		}
	}
	require.Positive(t, refused)
	for range 50 {
		require.True(t, from("10.0.0.2"))
	}
}

// serveSealed returns its token with a negative count, which package rate does not promise to accept.
func TestSealedPollsUseUpNoHandshakes(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	m := New(ln, nil, hclog.NewNullLogger())
	m.limiter = rate.NewLimiter(rate.Every(time.Hour), 1)
	for _, served := range []bool{true, true, false} {
		require.True(t, m.limiter.Allow())
		m.AnswerSealed(func(context.Context, string, shortpoll.SealedPoll) ([]byte, bool) { return nil, served })
		var frame bytes.Buffer
		require.NoError(t, shortpoll.WriteFrame(&frame, []byte("a poll")))
		here, there := net.Pipe()
		require.NoError(t, here.Close())
		m.serveSealed(t.Context(), &liveConn{Conn: there}, frame.Bytes())
	}
	require.False(t, m.limiter.Allow(), "a poll that is refused costs a token")
}
