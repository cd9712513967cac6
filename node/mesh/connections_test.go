package mesh

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// The last answer waits for what ends the session, and both are one write.
func TestLastAnswer(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	c := new(liveConns).track(here)
	defer c.Close()
	require.NoError(t, here.SetDeadline(time.Now().Add(testwait.Patience)))
	c.LastAnswer()
	n, err := c.Write([]byte("answer"))
	require.NoError(t, err)
	require.Equal(t, 6, n)
	got := make(chan string, 2)
	go func() {
		b := make([]byte, 32)
		for range 2 {
			n, _ := there.Read(b)
			got <- string(b[:n])
		}
	}()
	n, err = c.Write([]byte("alert"))
	require.NoError(t, err)
	require.Equal(t, 5, n)
	require.Equal(t, "answeralert", <-got)
	_, err = c.Write([]byte("more"))
	require.NoError(t, err)
	require.Equal(t, "more", <-got, "an answer of several writes goes on")
}

// Each poll may need a handshake of its own.
func TestExpectRaisesTheHandshakeLimit(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	m := New(ln, nil, hclog.NewNullLogger())
	m.Expect(4000)
	require.EqualValues(t, 4000, m.limiter.Limit())
	m.Expect(1)
	require.EqualValues(t, handshakesPerSecond, m.limiter.Limit())
}
