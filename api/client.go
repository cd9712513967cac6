package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// MaxBody is the largest JSON body in either direction, in bytes.
const MaxBody = 4 << 20

// HeaderInstance is the header of Client.Instance.
const HeaderInstance = "Redflag-Instance"

// HeaderWarning is the response header that carries warnings; see Client.OnWarning.
const HeaderWarning = "Redflag-Warning"

// Client calls the HTTP API on the first of several servers that responds. It is
// safe for concurrent use.
type Client struct {
	// Servers are base URLs without a trailing slash, in order of preference.
	Servers []string
	// HTTP sends the requests. Its TLS settings carry the caller's certificate. Nil means http.DefaultClient.
	HTTP *http.Client
	// Key is an operator's key, which signs each request; nil for members, which use
	// their certificate.
	Key *OperatorKey
	// Bearer is an API token, which is sent with each request; empty for none.
	Bearer string
	// Instance names the process that sends the requests; empty for none. By it nodes
	// notice that several processes use one identity.
	Instance string
	// Timeout bounds each attempt of Do at one server. Zero means that only HTTP's
	// own timeout applies.
	Timeout time.Duration

	// OnWarning is called with each warning in a response. A warning means that the answer is
	// incomplete, or that the request is probably not what the caller meant. OnWarning may be nil.
	OnWarning func(text string)

	member bool // see MemberClient
	// answered is the index in Servers of the one that has answered last.
	answered atomic.Int64
}

// MemberClient returns a client for an agent or a node, with the base URLs of its servers. Its errors name no flags
// of the CLI.
func MemberClient(h *http.Client, servers ...string) *Client {
	return &Client{Servers: servers, HTTP: h, member: true}
}

// Server returns the base URL of the server that has answered last, or the first one. It
// returns "" without servers.
func (c *Client) Server() string {
	if i := int(c.answered.Load()); i < len(c.Servers) {
		return c.Servers[i]
	}
	return ""
}

func (c *Client) httpClient() *http.Client {
	if c.HTTP == nil {
		return http.DefaultClient
	}
	return c.HTTP
}

// each calls try with one server after the other until there is an answer, and returns the error for the caller. It
// begins with the server that has answered last, so that a dead one delays a single call.
//
// If no server can help, one that has said why counts for more than those that cannot be reached.
func (c *Client) each(ctx context.Context, method string, try func(server string) error) error {
	var last, refusal error
	first := int(c.answered.Load())
	for i := range c.Servers {
		at := (first + i) % len(c.Servers)
		last = try(c.Servers[at])
		if ctx.Err() != nil || !tryNext(last, method) {
			c.answered.Store(int64(at))
			return c.explain(method, last)
		}
		if _, unreached := errors.AsType[*unreachedError](last); !unreached {
			refusal = last
		}
	}
	return c.explain(method, cmp.Or(refusal, last))
}

// Do sends in as JSON (nil for no body) and decodes the response into out (nil to
// discard it). If a server cannot be reached, Do tries the next one. If the
// connection breaks after a change was sent, Do returns an error, because the
// server may have made the change: the caller repeats it with the same id. If a
// server answered with an error, the error is an *Error.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return fmt.Errorf("encode request: %w", err)
		}
	}
	return c.each(ctx, method, func(server string) error {
		if in == nil {
			return c.try(ctx, method, server+path, nil, 0, out)
		}
		return c.try(ctx, method, server+path, bytes.NewReader(body), int64(len(body)), out)
	})
}

// reply is a response whose body has not been read.
type reply struct {
	status int
	size   int64 // of the body, -1 if unknown
	body   io.Reader
}

// unreachedError is a failure before a whole response was read.
type unreachedError struct {
	cause error
	sent  bool // the server may have received the request
}

func (e *unreachedError) Error() string { return e.cause.Error() }
func (e *unreachedError) Unwrap() error { return e.cause }

// tryNext reports whether to try the next server. A change is only repeated if the
// first server cannot have received it.
func tryNext(err error, method string) bool {
	if u, ok := errors.AsType[*unreachedError](err); ok {
		return method == http.MethodGet || !u.sent
	}
	return CodeOf(err) == CodeUnavailable
}

func (c *Client) explain(method string, err error) error {
	if len(c.Servers) == 0 {
		return c.withOperatorHint(Errorf(CodeInvalid, "no server is configured"), "name one with --server or --credential")
	}
	u, ok := errors.AsType[*unreachedError](err)
	if !ok {
		return err
	}
	if u.sent && method != http.MethodGet {
		return Errorf(CodeIndeterminate, "the answer was lost, the change may have been made: %v", u).
			WithHint("repeat it: that is harmless")
	}
	if e, ok := errors.AsType[*Error](u.cause); ok { // the dialer knows more
		return e
	}
	servers := strings.Join(c.Servers, ", ")
	e := Errorf(CodeUnavailable, "no server answers: %v", u).WithHint("check that %s is running, and can be reached from this machine", servers)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](u.cause); unknown {
		return c.withOperatorHint(e, "if the cluster's CA was rotated, copy identity/ca.pem from a node's data directory, and run redflag ca status --ca ca.pem")
	}
	return c.withOperatorHint(e, "is a node running at "+servers+"? ask another with --server, or list several in REDFLAG_SERVER")
}

// withOperatorHint gives e a hint that names flags of the CLI, unless the caller is an agent or a node.
func (c *Client) withOperatorHint(e *Error, hint string) *Error {
	if c.member {
		return e
	}
	return e.WithHint("%s", hint)
}

// Upload sends size bytes of r with PUT and decodes the response into out. It tries
// the server that has answered last only, because a stream cannot be sent twice.
func (c *Client) Upload(ctx context.Context, path string, r io.Reader, size int64, out any) error {
	if len(c.Servers) == 0 {
		return c.explain(http.MethodPut, nil)
	}
	return c.explain(http.MethodPut, c.send(ctx, http.MethodPut, c.Server()+path, "application/octet-stream", r, size, decodeInto(out)))
}

// Exchange posts body to the first server and returns the response body, at most
// limit bytes.
func (c *Client) Exchange(ctx context.Context, path, contentType string, body []byte, limit int64) (got []byte, err error) {
	if len(c.Servers) == 0 {
		return nil, c.explain(http.MethodPost, nil)
	}
	err = c.send(ctx, http.MethodPost, c.Servers[0]+path, contentType, bytes.NewReader(body), int64(len(body)),
		func(r reply) (err error) {
			got, err = readAll(r, limit)
			return err
		})
	return got, c.explain(http.MethodPost, err)
}

// Raw fetches the body at path, at most limit bytes.
func (c *Client) Raw(ctx context.Context, path string, limit int64) ([]byte, error) {
	var got []byte
	err := c.each(ctx, http.MethodGet, func(server string) error {
		return c.send(ctx, http.MethodGet, server+path, "", nil, 0, func(r reply) (err error) {
			got, err = readAll(r, limit)
			return err
		})
	})
	return got, err
}

// Download fetches a stream from the first server that responds and passes it to
// take with its size, or -1 if that is unknown.
func (c *Client) Download(ctx context.Context, path string, take func(body io.Reader, size int64) error) error {
	return c.each(ctx, http.MethodGet, func(server string) error {
		return c.send(ctx, http.MethodGet, server+path, "", nil, 0, func(r reply) error {
			if r.status >= 300 {
				_, err := readAll(r, MaxBody)
				return err
			}
			return take(r.body, r.size)
		})
	})
}

// try is send with Timeout applied.
func (c *Client) try(ctx context.Context, method, target string, body io.Reader, size int64, out any) error {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	return c.send(ctx, method, target, "application/json", body, size, decodeInto(out))
}

func (c *Client) send(ctx context.Context, method, target, contentType string, body io.Reader, size int64, handle func(reply) error) error {
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	if body != nil {
		req.ContentLength = size
		req.Header.Set("Content-Type", contentType)
	}
	switch {
	case c.Key != nil:
		signed, err := bodyOf(req)
		if err != nil {
			return fmt.Errorf("sign request: %w", err)
		}
		c.Key.Authorize(req, signed, time.Now())
	case c.Bearer != "":
		req.Header.Set("Authorization", "Bearer "+c.Bearer)
	}
	if c.Instance != "" {
		req.Header.Set(HeaderInstance, c.Instance)
	}
	SetTraceparent(ctx, req.Header)
	var sent atomic.Bool
	req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { sent.Store(true) },
	}))
	resp, err := c.httpClient().Do(req)
	if err != nil {
		if ue, ok := errors.AsType[*url.Error](err); ok {
			err = ue.Err
		}
		return &unreachedError{cause: err, sent: sent.Load()}
	}
	defer func() {
		_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // drain, so that the connection can be reused
		_ = resp.Body.Close()
	}()
	if c.OnWarning != nil {
		for _, text := range resp.Header.Values(HeaderWarning) {
			c.OnWarning(text)
		}
	}
	err = handle(reply{resp.StatusCode, resp.ContentLength, resp.Body})
	if e, ok := errors.AsType[*Error](err); ok {
		e.RetryAfter = RetryAfter(resp.Header, time.Now())
	}
	return err
}

// bodyOf returns the body of an outgoing request, or nil for a stream.
func bodyOf(r *http.Request) ([]byte, error) {
	if r.GetBody == nil || IsStream(r) {
		return nil, nil
	}
	b, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(b)
}

// maxRetryAfter is the longest wait that a response can request, about 18 hours.
const maxRetryAfter = 1<<16 - 1

// RetryAfter returns the delay that the Retry-After header requests, either in seconds or as a date
// (RFC 9110, 10.2.3). It returns 0 if no delay is requested.
func RetryAfter(h http.Header, now time.Time) Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 16); err == nil {
		return Duration(time.Duration(seconds) * time.Second)
	}
	if at, err := http.ParseTime(value); err == nil {
		return Duration(min(max(0, at.Sub(now)), maxRetryAfter*time.Second))
	}
	return 0
}

func decodeInto(out any) func(reply) error {
	return func(r reply) error {
		b, err := readAll(r, MaxBody)
		if err != nil || out == nil {
			return err
		}
		if err := json.Unmarshal(b, out); err != nil {
			return Errorf(CodeIndeterminate, "decode answer: %v", err)
		}
		return nil
	}
}

// readAll returns the body of a successful response, and an *Error for any other.
func readAll(r reply, limit int64) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r.body, limit+1))
	if err != nil {
		return nil, &unreachedError{cause: fmt.Errorf("read answer: %w", err), sent: true}
	}
	if int64(len(b)) > limit {
		return nil, Errorf(CodeTooLarge, "the answer is larger than %d bytes", limit)
	}
	if r.status < 300 {
		return b, nil
	}
	e := &Error{}
	if json.Unmarshal(b, e) != nil || e.Code == "" {
		e = Errorf(CodeOfStatus(r.status), "server answered %d %s", r.status, http.StatusText(r.status))
	}
	return nil, e
}
