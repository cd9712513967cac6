package ratelimit

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
)

// pair returns the two ends of a TCP connection on loopback.
func pair(tb testing.TB) (client, server *Conn) {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(tb, err)
	s, err := l.Accept()
	require.NoError(tb, err)
	client, server = NewConn(c), NewConn(s)
	tb.Cleanup(func() {
		client.Close()
		server.Close()
	})
	return client, server
}

// carry sends size bytes from one end to the other.
func carry(from io.Writer, to io.Reader, size int) error {
	var g errgroup.Group
	g.Go(func() error {
		_, err := from.Write(make([]byte, size))
		return err
	})
	g.Go(func() error {
		_, err := io.CopyN(io.Discard, to, int64(size))
		return err
	})
	return g.Wait()
}

// pipe returns the two ends of an in-memory connection, for tests that use the synctest clock.
func pipe(tb testing.TB) (client, server *Conn) {
	tb.Helper()
	c, s := net.Pipe()
	client, server = NewConn(c), NewConn(s)
	tb.Cleanup(func() {
		client.Close()
		server.Close()
	})
	return client, server
}

// requireRate checks that the time since start matches sending size bytes and their headers at the cap.
func requireRate(tb testing.TB, limit api.Rate, size int, start time.Time) {
	tb.Helper()
	require.InEpsilon(tb, limit.BytesPerSecond(), float64(onWire(size))/time.Since(start).Seconds(), 0.02)
}

func TestCapHolds(t *testing.T) {
	for name, limited := range map[string]func(client, server *Conn, b *Bucket){
		"write": func(c, _ *Conn, b *Bucket) { c.Limit(nil, []*Bucket{b}) },
		"read":  func(_, s *Conn, b *Bucket) { s.Limit([]*Bucket{b}, nil) },
		"chain": func(c, _ *Conn, b *Bucket) {
			c.Limit(nil, []*Bucket{NewBucket(10 * b.Rate()), b, NewBucket(api.Unlimited)})
		},
	} {
		for _, limit := range []api.Rate{1_000_000, 40_000_000} {
			t.Run(name+"/"+limit.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					client, server := pipe(t)
					limited(client, server, NewBucket(limit))
					size, start := int(5*limit.BytesPerSecond()), time.Now()
					require.NoError(t, carry(client, server, size))
					requireRate(t, limit, size, start)
				})
			})
		}
	}
}

// A capped reader of a real socket also sets the size of the kernel's buffer.
func TestCapHoldsOnASocket(t *testing.T) {
	const limit, size = api.Rate(8_000_000), 300_000
	client, server := pair(t)
	b := NewBucket(limit)
	server.Limit([]*Bucket{b}, nil)
	start := time.Now()
	require.NoError(t, carry(client, server, size))
	require.LessOrEqual(t, float64(size-b.depth()-b.quantum()), time.Since(start).Seconds()*limit.BytesPerSecond())
	b.SetRate(api.Unlimited)
	require.NoError(t, carry(client, server, size))
}

func TestManyConnectionsShareOneBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, conns, size = api.Rate(8_000_000), 5, 1_000_000
		b := NewBucket(limit)
		var g errgroup.Group
		start := time.Now()
		for range conns {
			client, server := pipe(t)
			client.Limit(nil, []*Bucket{b})
			g.Go(func() error { return carry(client, server, size) })
		}
		require.NoError(t, g.Wait())
		requireRate(t, limit, conns*size, start)
	})
}

func TestSetRateIsFeltByWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 5_000_000
		client, server := pipe(t)
		b := NewBucket(8_000) // 1 kB/s: the transfer would take an hour
		client.Limit(nil, []*Bucket{b})
		done := make(chan error, 1)
		go func() { done <- carry(client, server, size) }()
		time.Sleep(time.Minute)
		b.SetRate(api.Unlimited)
		require.Equal(t, api.Unlimited, b.Rate())
		start := time.Now()
		require.NoError(t, <-done)
		require.Less(t, time.Since(start), 2*time.Second, "a waiter notices the new rate after one quantum")

		b.SetRate(8_000_000)
		start = time.Now()
		require.NoError(t, carry(client, server, size))
		requireRate(t, b.Rate(), size, start)
	})
}

func TestLimitMayComeLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := pipe(t)
		require.NoError(t, carry(client, server, 1_000_000))
		client.Limit(nil, []*Bucket{NewBucket(8_000_000)})
		start := time.Now()
		require.NoError(t, carry(client, server, 4_000_000))
		requireRate(t, 8_000_000, 4_000_000, start)
		_, written := client.Bytes()
		read, _ := server.Bytes()
		require.EqualValues(t, 5_000_000, written)
		require.Equal(t, written, read)
	})
}

func TestCloseEndsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := pipe(t)
		client.Limit(nil, []*Bucket{NewBucket(8)})
		go func() { _, _ = io.Copy(io.Discard, server) }()
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := client.Write(make([]byte, 100_000))
			require.ErrorIs(t, err, net.ErrClosed)
		})
		synctest.Wait()
		start := time.Now()
		require.NoError(t, client.Close())
		wg.Wait()
		require.Zero(t, time.Since(start))
	})
}

func TestDeadlineEndsWaitAndLosesNothing(t *testing.T) {
	client, server := pair(t)
	payload := make([]byte, 64<<10)
	_, _ = rand.Read(payload)
	_, err := client.Write(payload)
	require.NoError(t, err)

	b := NewBucket(8_000)
	server.Limit([]*Bucket{b}, nil)
	require.NoError(t, server.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
	var got bytes.Buffer
	_, err = io.Copy(&got, server)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	b.SetRate(api.Unlimited)
	require.NoError(t, server.SetReadDeadline(time.Time{}))
	_, err = io.CopyN(&got, server, int64(len(payload)-got.Len()))
	require.NoError(t, err)
	require.Equal(t, payload, got.Bytes())
}

func TestDeadlineCanBeMoved(t *testing.T) {
	d := newDeadline()
	d.set(time.Now().Add(-time.Second))
	<-d.wait()
	d.set(time.Now().Add(time.Hour))
	select {
	case <-d.wait():
		t.Fatal("a deadline in the future has passed")
	default:
	}
	d.set(time.Now().Add(time.Millisecond))
	<-d.wait()
}

func BenchmarkConnWrite(b *testing.B) {
	for name, chain := range map[string][]*Bucket{
		"unlimited": nil,
		"10gbit":    {NewBucket(10_000_000_000)},
	} {
		b.Run(name, func(b *testing.B) {
			client, server := pair(b)
			client.Limit(nil, chain)
			const size = 1 << 20
			b.SetBytes(size)
			for b.Loop() {
				if err := carry(client, server, size); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
