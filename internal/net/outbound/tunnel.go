package outbound

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/proxy"

	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
)

// maxHeader bounds the answer of a proxy, in bytes.
const maxHeader = 64 << 10

// tunnel opens a connection to addr through a proxy. The proxy relays the bytes unchanged, so TLS
// is between this machine and the host.
func (d *Dialer) tunnel(ctx context.Context, via *url.URL, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*d.patience(addr)) // for the connection to the proxy, and for its answer
	defer cancel()
	conn, err := d.through(ctx, via, addr)
	if err != nil {
		return nil, fmt.Errorf("proxy %s: %w", secreturl.From(via), err)
	}
	return conn, nil
}

func (d *Dialer) through(ctx context.Context, via *url.URL, addr string) (net.Conn, error) {
	port := map[string]string{"http": "80", "https": "443", "socks5": "1080", "socks5h": "1080"}[via.Scheme]
	if port == "" {
		return nil, fmt.Errorf("the scheme %q is not supported: use http, https or socks5", via.Scheme)
	}
	at := net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), port))
	if port == "1080" {
		return d.socks(ctx, via, at, addr)
	}
	conn, err := d.connect(ctx, "tcp", at, addr)
	if err != nil {
		return nil, err
	}
	if via.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: via.Hostname(), MinVersion: tls.VersionTLS12})
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	err = request(conn, via.User, addr)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// request asks an HTTP proxy for a connection to addr (RFC 9110, section 9.3.6).
func request(conn net.Conn, user *url.Userinfo, addr string) error {
	r := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{"User-Agent": {"redflag"}}}
	if user != nil {
		password, _ := user.Password()
		r.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := r.Write(conn); err != nil {
		return err
	}
	header := &io.LimitedReader{R: conn, N: maxHeader}
	answer := bufio.NewReader(header)
	resp, err := http.ReadResponse(answer, r) //nolint:bodyclose // closing would read from the tunnel
	switch {
	case err != nil && header.N == 0:
		return fmt.Errorf("its answer is longer than %d bytes", maxHeader)
	case err != nil:
		return fmt.Errorf("read its answer: %w", err)
	case resp.StatusCode == http.StatusProxyAuthRequired && user != nil:
		return errors.New("it refuses the user or the password: check https_proxy, and write %25 for a % in them")
	case resp.StatusCode == http.StatusProxyAuthRequired:
		return errors.New("it needs a user and a password: write USER:PASSWORD@ before the host in https_proxy")
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("it refuses a connection to %s: %.100s", addr, text.OneLine(resp.Status))
	case answer.Buffered() > 0: // in TLS the client speaks first
		return errors.New("it sent data before the connection was used")
	}
	return nil
}

// socks opens a connection through a SOCKS 5 proxy, which resolves the name.
func (d *Dialer) socks(ctx context.Context, via *url.URL, at, addr string) (net.Conn, error) {
	var auth *proxy.Auth
	if via.User != nil {
		password, _ := via.User.Password()
		auth = &proxy.Auth{User: via.User.Username(), Password: password}
	}
	to := &toProxy{d: d, addr: addr}
	s, err := proxy.SOCKS5("tcp", at, auth, to)
	if err != nil {
		return nil, err
	}
	if _, err := s.(proxy.ContextDialer).DialContext(ctx, "tcp", addr); err != nil {
		return nil, err
	}
	return to.conn, nil // the library's wrapper would only hide the socket from sockets.KeepAlive
}

// toProxy connects to a proxy on the way to addr.
type toProxy struct {
	d    *Dialer
	addr string
	conn net.Conn // once it is open
}

// Dial implements proxy.Dialer.
func (p *toProxy) Dial(network, via string) (net.Conn, error) {
	return p.DialContext(context.Background(), network, via)
}

// DialContext implements proxy.ContextDialer.
func (p *toProxy) DialContext(ctx context.Context, network, via string) (_ net.Conn, err error) {
	p.conn, err = p.d.connect(ctx, network, via, p.addr)
	return p.conn, err
}
