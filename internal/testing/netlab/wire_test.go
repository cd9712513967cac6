//go:build linux

package netlab_test

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// kiosk is a machine behind a router, and a server outside.
type kiosk struct {
	site            *netlab.Switch
	machine, server *netlab.Host
}

func newKiosk(t *testing.T) (k kiosk) {
	t.Helper()
	var internet *netlab.Switch
	internet, k.server = newInternet(t)
	var err error
	k.site, err = internet.Router(netlab.Link{})
	require.NoError(t, err)
	k.machine, err = k.site.Host(netlab.Link{})
	require.NoError(t, err)
	return k
}

// connect returns both ends of a connection from the machine to the server.
func (k kiosk) connect(t *testing.T) (inner, outer net.Conn) {
	t.Helper()
	var ln net.Listener
	require.NoError(t, k.server.Do(func() (err error) {
		ln, err = net.Listen("tcp", k.server.IP+":0")
		return err
	}))
	defer ln.Close()
	require.NoError(t, k.machine.Do(func() (err error) {
		inner, err = net.DialTimeout("tcp", ln.Addr().String(), testwait.Patience)
		return err
	}))
	outer, err := ln.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, errors.Join(inner.Close(), outer.Close())) })
	require.NoError(t, inner.SetDeadline(time.Now().Add(testwait.Patience)))
	return inner, outer
}

func requireBroken(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := c.Write([]byte("?"))
	require.NoError(t, err)
	_, err = c.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestWireDelaysLimitsAndDrops(t *testing.T) {
	t.Parallel()
	k := newKiosk(t)
	wire, err := k.site.Gateway().Impair(netlab.Quality{Rate: 400_000, Queue: time.Second, Delay: 50 * time.Millisecond})
	if errors.Is(err, netlab.ErrUnavailable) {
		tier.Missing(t, err)
	}
	require.NoError(t, err)

	began := time.Now()
	inner, outer := k.connect(t)
	require.GreaterOrEqual(t, time.Since(began), 150*time.Millisecond, "three packets")
	began = time.Now()
	go outer.Write(make([]byte, 50_000))
	_, err = io.CopyN(io.Discard, inner, 50_000)
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(began), time.Second)

	answer(t, k.server, "server")
	wire.Cut(true)
	name, _ := call(t, k.machine, k.server.IP, noAnswer)
	require.Empty(t, name)
	wire.Cut(false)
	name, _ = call(t, k.machine, k.server.IP, testwait.Patience)
	require.Equal(t, "server", name)
}

func TestRouterBreaksConnections(t *testing.T) {
	t.Parallel()
	k := newKiosk(t)
	inner, _ := k.connect(t)
	require.NoError(t, k.site.ChangeAddress())
	requireBroken(t, inner)

	require.NoError(t, k.site.ForgetAfter(time.Second))
	inner, _ = k.connect(t)
	time.Sleep(2 * time.Second)
	requireBroken(t, inner)
}
