package socket

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	_ "redflag/internal/testing/testwait" // these tests have real timers
)

// counted counts how often its reader was woken.
type counted struct {
	*net.TCPConn
	reads atomic.Int64
}

func (c *counted) Read(p []byte) (int, error) {
	c.reads.Add(1)
	return c.TCPConn.Read(p)
}

// ends returns the two ends of a TCP connection.
func ends(t *testing.T) (out, in *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	dialed, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = dialed.Close() })
	accepted, err := ln.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	return dialed.(*net.TCPConn), accepted.(*net.TCPConn)
}

// A record that arrives in parts, as over a slow link, wakes its reader twice.
func TestWireSleepsUntilARecordIsWhole(t *testing.T) {
	out, accepted := ends(t)
	in := &counted{TCPConn: accepted}

	const size, part, rounds = 16 << 10, 1 << 10, 4
	go func() {
		for range rounds {
			b := tlsRecord(tlsHandshake, size)
			for len(b) > 0 {
				n := min(part, len(b))
				_, _ = out.Write(b[:n])
				b = b[n:]
				time.Sleep(2 * time.Millisecond)
			}
		}
		_ = out.Close()
	}()
	wire := Wrap(in)
	buf := make([]byte, 32<<10)
	got := 0
	for {
		n, err := wire.Read(buf)
		got += n
		if err != nil {
			require.ErrorIs(t, err, io.EOF)
			break
		}
	}
	require.Equal(t, rounds*(tlsHeader+size), got)
	require.Less(t, in.reads.Load(), int64(rounds*size/part/2), "woken for every part")
}

// A reader gets the last bytes of a peer that dies within a record, and then the
// end of the stream.
func TestWireReadsARecordThatNeverEnds(t *testing.T) {
	out, in := ends(t)
	_, err := out.Write(tlsRecord(tlsHandshake, 16<<10)[:1000])
	require.NoError(t, err)
	wire := Wrap(in)
	buf := make([]byte, 32<<10)
	n, err := wire.Read(buf)
	require.NoError(t, err)
	require.Equal(t, 1000, n)
	_, err = out.Write(make([]byte, 1000))
	require.NoError(t, err)
	require.NoError(t, out.Close())
	rest, err := io.ReadAll(wire)
	require.NoError(t, err)
	require.Len(t, rest, 1000)
}

// WaitSent waits for a peer that reads slowly, and no longer than necessary.
func TestWaitSent(t *testing.T) {
	out, in := ends(t)
	wire := Wrap(out)
	require.NoError(t, out.SetWriteBuffer(4<<20))
	require.NoError(t, in.SetReadBuffer(16<<10))
	const size = 2 << 20
	_, err := wire.Write(make([]byte, size))
	require.NoError(t, err)
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		WaitSent(wire.Conn, nil)
	}()
	_, err = io.CopyN(io.Discard, in, size/2)
	require.NoError(t, err)
	select {
	case <-sent:
		require.Fail(t, "half of it has not been read")
	case <-time.After(50 * time.Millisecond):
	}
	_, err = io.CopyN(io.Discard, in, size/2)
	require.NoError(t, err)
	<-sent

	_, err = wire.Write(make([]byte, size))
	require.NoError(t, err)
	closed := make(chan struct{})
	close(closed)
	WaitSent(wire.Conn, closed)
}
