package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/trust/pki"
)

var (
	errLost   = errors.New("the answer got lost")
	errOutage = errors.New("the node is out of reach")
)

const exchangeTimeout = 15 * time.Second

// link is an agent's connection to the node: HTTP/1.1 over TLS. Between requests it
// needs no goroutine and no buffer, which saves memory with many agents.
type link struct {
	p     *profile
	of    int // number of the agent, from 0
	conf  func() *tls.Config
	conn  *tls.Conn // nil if not connected
	meter *meter.Meter
	seen  exchange // since the caller last reset it
}

func newLink(p *profile, of int) link {
	return link{p: p, of: of, meter: meter.New(nil, func(net.Addr) bool { return false })}
}

// site returns the name of the agent's site, or "" without --site-size.
func (l *link) site() string {
	if l.p.siteSize <= 0 {
		return ""
	}
	return fmt.Sprintf("%s-site-%d", l.p.prefix, l.of/l.p.siteSize+1)
}

// believed is the cluster's authorities, once for all agents: parsed for each
// they would be most of the fleet's memory.
type believed struct {
	mu    sync.Mutex
	pem   string
	roots *x509.CertPool
}

func (b *believed) pool(pem []byte) *x509.CertPool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pem != string(pem) {
		b.pem, b.roots = string(pem), x509.NewCertPool()
		b.roots.AppendCertsFromPEM(pem)
	}
	return b.roots
}

// exchange is the result of a request.
type exchange struct {
	dialled, resumed bool
}

var readers = sync.Pool{New: func() any { return bufio.NewReader(nil) }}

// Server implements shortpoll.Client.
func (l *link) Server() string { return l.p.node }

// Do implements shortpoll.Client, for POST.
func (l *link) Do(ctx context.Context, _, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err == nil {
		body, err = l.Exchange(ctx, path, "application/json", body, api.MaxBody)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(body, out)
}

// Exchange implements shortpoll.Client.
func (l *link) Exchange(ctx context.Context, path, contentType string, body []byte, _ int64) ([]byte, error) {
	head := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: n\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", path, contentType, len(body))
	return l.send(ctx, append(head, body...))
}

// Raw implements shortpoll.Client.
func (l *link) Raw(ctx context.Context, path string, _ int64) ([]byte, error) {
	return l.send(ctx, []byte("GET "+path+" HTTP/1.1\r\nHost: n\r\n\r\n"))
}

// Plain implements shortpoll.Client.
func (l *link) Plain(ctx context.Context) (net.Conn, error) {
	if l.p.away(time.Now()) {
		return nil, errOutage
	}
	time.Sleep(l.p.latency)
	return l.dial(ctx)
}

func (l *link) dial(ctx context.Context) (net.Conn, error) {
	d := &net.Dialer{KeepAlive: -1, Timeout: exchangeTimeout}
	if l.p.loopback {
		d.LocalAddr = localAddr(l.of)
	}
	return l.meter.Network(meter.Polls).Dial(ctx, d, "tcp", l.p.node)
}

func (l *link) dialTLS(ctx context.Context) (*tls.Conn, error) {
	return pki.Resume(l.conf(), func(conf *tls.Config) (c *tls.Conn, err error) {
		raw, err := l.dial(ctx)
		if err != nil {
			return nil, err
		}
		if c, err = pki.Handshake(ctx, raw, conf); err != nil {
			_ = raw.Close()
		}
		return c, err
	})
}

// send sends a request, over a new connection if the kept one was closed
// meanwhile.
func (l *link) send(ctx context.Context, request []byte) ([]byte, error) {
	if l.p.away(time.Now()) {
		l.close()
		return nil, errOutage
	}
	kept := l.conn != nil
	answer, err := l.once(ctx, request)
	if err != nil && kept && !errors.As(err, new(*api.Error)) {
		return l.once(ctx, request)
	}
	return answer, err
}

func (l *link) once(ctx context.Context, request []byte) (answer []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	keep := false
	defer func() {
		if !keep {
			l.close()
		}
	}()
	if l.conn == nil {
		l.seen.dialled = true
		if l.conn, err = l.dialTLS(ctx); err != nil {
			return nil, err
		}
		l.seen.resumed = l.conn.ConnectionState().DidResume
	}
	if l.p.latency > 0 {
		time.Sleep(l.p.latency)
	}
	deadline, _ := ctx.Deadline()
	_ = l.conn.SetDeadline(deadline)
	if _, err := l.conn.Write(request); err != nil {
		return nil, err
	}
	r := readers.Get().(*bufio.Reader)
	defer readers.Put(r)
	r.Reset(l.conn)
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return nil, err
	}
	answer, err = io.ReadAll(io.LimitReader(resp.Body, api.MaxBody))
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}
	keep = l.p.keepAlive && !resp.Close
	if resp.StatusCode >= 300 {
		return nil, refusal(resp, answer)
	}
	return answer, nil
}

// refusal is an error response of the node.
func refusal(resp *http.Response, body []byte) error {
	var p api.Problem
	if err := json.Unmarshal(body, &p); err != nil || p.Code == "" {
		return fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	e := api.Errorf(p.Code, "%s", p.Message)
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil {
		e.RetryAfter = api.Duration(time.Duration(seconds) * time.Second)
	}
	return e
}

func retryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return time.Duration(e.RetryAfter)
	}
	return 0
}

// close closes the connection without a TLS close_notify: the lengths of all answers
// are known.
func (l *link) close() {
	if l.conn != nil {
		_ = l.conn.NetConn().Close()
		l.conn = nil
	}
}

// away reports whether the simulated outage is in progress.
func (p *profile) away(now time.Time) bool {
	from := p.outageStarted
	return !from.IsZero() && !now.Before(from) && now.Before(from.Add(p.outageFor))
}
