package outbound

import (
	"bufio"
	"context"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testport"
)

// server accepts connections and answers each with a line.
func server(t *testing.T) string {
	t.Helper()
	return listen(t, func(c net.Conn) { _, _ = io.WriteString(c, "hello\n") })
}

func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
	return ln.Addr().String()
}

// fakeProxy is an HTTP proxy that answers each request with a status, and connects if that is 200.
type fakeProxy struct {
	*url.URL
	status atomic.Int32
	asked  atomic.Int32
	last   atomic.Pointer[http.Request]
}

func newProxy(t *testing.T) *fakeProxy {
	t.Helper()
	p := &fakeProxy{}
	p.status.Store(http.StatusOK)
	addr := listen(t, func(c net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		p.asked.Add(1)
		p.last.Store(r)
		resp := http.Response{StatusCode: int(p.status.Load()), ProtoMajor: 1, ProtoMinor: 1}
		if resp.StatusCode != http.StatusOK {
			_ = resp.Write(c)
			return
		}
		to, err := net.Dial("tcp", r.Host)
		if err != nil {
			return
		}
		defer to.Close()
		_, _ = io.WriteString(c, "HTTP/1.1 200 Connection established\r\nTransfer-Encoding: chunked\r\n\r\n") // as some proxies do
		go func() { _, _ = io.Copy(to, c) }()
		_, _ = io.Copy(c, to)
	})
	p.URL = &url.URL{Scheme: "http", Host: addr}
	return p
}

func (p *fakeProxy) dialer() *Dialer {
	return &Dialer{Proxy: func(*http.Request) (*url.URL, error) { return p.URL, nil }}
}

func requireLine(t *testing.T, d *Dialer, addr string) {
	t.Helper()
	c, err := d.DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	line, err := bufio.NewReader(c).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "hello\n", line)
}

func TestThroughAProxy(t *testing.T) {
	t.Parallel()
	p := newProxy(t)
	p.User = url.UserPassword("shop", "geheim")
	addr := listen(t, func(c net.Conn) { // as in TLS, the client speaks first
		if b := make([]byte, 1); readAll(c, b) {
			_, _ = io.WriteString(c, "hello\n")
		}
	})
	c, err := p.dialer().DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	_, err = io.WriteString(c, "x")
	require.NoError(t, err)
	line, err := bufio.NewReader(c).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "hello\n", line)
	require.Equal(t, http.MethodConnect, p.last.Load().Method)
	require.Equal(t, addr, p.last.Load().Host)
	require.Equal(t, "Basic "+base64.StdEncoding.EncodeToString([]byte("shop:geheim")), p.last.Load().Header.Get("Proxy-Authorization"))
}

func TestThroughASOCKSProxy(t *testing.T) {
	t.Parallel()
	at := listen(t, func(c net.Conn) {
		readAll(c, make([]byte, 3)) // the methods of authentication
		_, _ = c.Write([]byte{5, 0})
		readAll(c, make([]byte, 10)) // a request for an IPv4 address
		_, _ = c.Write([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0})
		_, _ = io.WriteString(c, "hello\n")
	})
	d := (&fakeProxy{URL: &url.URL{Scheme: "socks5", Host: at}}).dialer()
	addr := listen(t, func(net.Conn) {})
	requireLine(t, d, addr)
	c, err := d.DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	require.IsType(t, &net.TCPConn{}, c, "callers set its keep-alives")
}

func readAll(c net.Conn, b []byte) bool {
	_, err := io.ReadFull(c, b)
	return err == nil
}

// A host inside the site worked before somebody set https_proxy, and must go on working.
func TestWithoutAProxyThatFails(t *testing.T) {
	t.Parallel()
	p, addr := newProxy(t), server(t)
	p.status.Store(http.StatusForbidden)
	requireLine(t, p.dialer(), addr)
	requireLine(t, p.dialer(), addr)
	require.EqualValues(t, 1, p.asked.Load(), "the dialer remembers which way worked")

	p.User = url.UserPassword("shop", "geheim")
	nobody := testport.Addr(t)
	for status, reason := range map[int32]string{
		http.StatusForbidden:         "it refuses a connection to " + nobody + ": 403",
		http.StatusProxyAuthRequired: "it refuses the user or the password",
	} {
		p.status.Store(status)
		_, err := p.dialer().DialContext(t.Context(), "tcp", nobody)
		require.ErrorContains(t, err, reason)
		require.NotContains(t, err.Error(), "geheim")
	}
}

// Large packets can be lost after the connection has been made.
func TestSmallPacketsAfterAStall(t *testing.T) {
	t.Parallel()
	addr := listen(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	d := &Dialer{Proxy: Direct}
	wait := func(_ context.Context, c net.Conn) error {
		_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		return err
	}
	require.ErrorContains(t, d.Secure(t.Context(), addr, wait), "the handshake took too long")
	require.True(t, wayTo(addr).small())
	require.Error(t, d.Secure(t.Context(), addr, wait))
	require.True(t, wayTo(addr).small(), "several connections stall at the same time")
}

func TestLongAnswerOfAProxyNamesTheLimit(t *testing.T) {
	conn, err := net.Dial("tcp", listen(t, func(c net.Conn) {
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nVia: "+strings.Repeat("x", maxHeader))
		_, _ = io.Copy(io.Discard, c)
	}))
	require.NoError(t, err)
	defer conn.Close()
	require.ErrorContains(t, request(conn, nil, testport.Addr(t)), "longer than 65536 bytes")
}
