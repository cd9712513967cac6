package memnet_test

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/memnet"
)

// echo returns a host, and its connection to another host that echoes.
func echo(t *testing.T, keepAlive time.Duration) (*memnet.Host, net.Conn) {
	t.Helper()
	var n memnet.Net
	ln, err := n.Host("127.0.0.2").Listen(t.Context(), &net.ListenConfig{KeepAlive: -1}, "tcp", ":7")
	require.NoError(t, err)
	h := n.Host("127.0.0.3")
	c, err := h.Dial(t.Context(), &net.Dialer{KeepAlive: keepAlive}, "tcp", "127.0.0.2:7")
	require.NoError(t, err)
	other, err := ln.Accept()
	require.NoError(t, err)
	go io.Copy(other, other)
	t.Cleanup(func() { _, _ = c.Close(), other.Close() })
	return h, c
}

func exchange(c net.Conn, size int) error {
	b := make([]byte, size)
	_, _ = c.Write(b)
	_, err := io.ReadFull(c, b)
	return err
}

func TestARequestWithItsAnswerIsThreePackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := echo(t, -1)
		before := h.Usage()
		time.Sleep(time.Hour)
		require.NoError(t, exchange(c, 100))
		require.Equal(t, memnet.Usage{Bytes: 2*100 + 3*52, Messages: 2}, h.Usage().Sub(before))
	})
}

func TestKeepAlivesCostBytesAndKeepARouterFromForgetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := echo(t, 0)
		h.Forget(30 * time.Second)
		before := h.Usage()
		time.Sleep(time.Minute)
		require.Equal(t, memnet.Usage{Bytes: 4 * 2 * 52}, h.Usage().Sub(before))
		require.NoError(t, exchange(c, 1))

		h, c = echo(t, -1)
		h.Forget(30 * time.Second)
		time.Sleep(time.Minute)
		require.ErrorIs(t, exchange(c, 1), syscall.ECONNRESET)
	})
}

func TestReadEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := echo(t, -1)
		began := time.Now()
		require.NoError(t, c.SetDeadline(began.Add(time.Minute)))
		_, err := c.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestACutLinkLosesPacketsAndBreaksTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := echo(t, -1)
		h.Cut(true)
		require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
		require.ErrorIs(t, exchange(c, 1), os.ErrDeadlineExceeded)
		_, err := h.Dial(t.Context(), &net.Dialer{}, "tcp", "127.0.0.2:7")
		require.Error(t, err)

		h.Cut(false)
		require.NoError(t, c.SetReadDeadline(time.Time{}))
		require.ErrorIs(t, exchange(c, 1), syscall.ECONNRESET)
	})
}
