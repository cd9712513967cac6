package web

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

const (
	// MaxSmallBody is the largest body of callers that are not authenticated, in bytes.
	MaxSmallBody = 64 << 10
	// MaxPollBody is the largest body of a poll, in bytes. It also limits the memory
	// that a node needs for an agent.
	MaxPollBody = 512 << 10
)

const answerTimeout = 2 * time.Minute

// Handler returns the response to a request as a value that is encoded as JSON, or an
// error. Nil means an empty object.
type Handler func(r *http.Request) (any, error)

// Raw is a response that is not JSON.
type Raw struct {
	ContentType string
	Body        []byte
}

// Stream is a response that is too large for memory. Close is called after Write, also if
// that failed.
type Stream struct {
	Name string // file name for browsers
	Size int64
	Part string // Content-Range, for a part of a file
	// Modified is sent as Last-Modified, unless it is zero.
	Modified time.Time
	Write    func(io.Writer) error
	Close    func() error
}

// streamTimeout is the longest time for sending a stream, and one second more for each streamRate bytes.
const (
	streamTimeout = 30 * time.Minute
	streamRate    = 128 << 10
)

// send writes the stream. After an error the caller must close the connection, so that
// the client notices the missing part.
func (s Stream) send(w http.ResponseWriter) error {
	if !s.Modified.IsZero() {
		w.Header().Set("Last-Modified", s.Modified.UTC().Format(http.TimeFormat))
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(streamTimeout + time.Duration(s.Size/streamRate)*time.Second))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment; filename="+strconv.Quote(s.Name))
	w.Header().Set("Content-Length", strconv.FormatInt(s.Size, 10))
	status := http.StatusOK
	if s.Part != "" {
		w.Header().Set("Content-Range", s.Part)
		status = http.StatusPartialContent
	}
	w.WriteHeader(status)
	return errors.Join(s.Write(w), s.Close())
}

// Tagged is a response with an ETag, which clients can send back in If-Match.
type Tagged struct {
	Version uint64
	Value   any
}

// Kept is a response after which the connection stays open even if many are, because the caller
// will use it again within seconds.
type Kept struct{ Value any }

// Last is a response after which the connection is closed, because the caller will not need it for long.
type Last struct{ Value any }

// Terse is a response without any header that HTTP does not require, for a route on which each byte counts.
type Terse []byte

// IfMatch reads the version that a change is based on from the If-Match header. Without
// one, version stays unchanged.
func IfMatch(r *http.Request, version *uint64) error {
	tag := r.Header.Get("If-Match")
	if tag == "" || tag == "*" {
		return nil
	}
	v, err := strconv.ParseUint(strings.Trim(tag, `"`), 10, 64)
	if err != nil {
		return api.Errorf(api.CodeStale, "If-Match %.40q is no version", tag).WithHint("send the ETag of the last answer")
	}
	*version = v
	return nil
}

// Server writes the responses of handlers. It is safe for concurrent use.
type Server struct {
	node    string // its id
	log     hclog.Logger
	observe func(pattern string, status int, took time.Duration)
}

// NewServer returns a Server for the node with this ID. It calls observe for each response
// with the route's pattern, the HTTP status and the duration.
func NewServer(node string, log hclog.Logger, observe func(pattern string, status int, took time.Duration)) *Server {
	return &Server{node: node, log: log, observe: observe}
}

// Serve returns an http.Handler that limits the body, sets the correlation ID, calls h,
// writes the response or the error, and logs the request. Limit 0 admits a body of any
// size.
func (srv *Server) Serve(limit int64, h Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		ctx := api.WithCorrelation(r.Context(), api.CorrelationFromHeader(r.Header))
		if limit > 0 {
			r.Body = http.MaxBytesReader(w, r.Body, limit)
			setDeadlines(w, r)
		} else {
			r.Body = &steady{r.Body, http.NewResponseController(w)}
		}
		warned := &warnings{}
		out, err := h(r.WithContext(context.WithValue(ctx, warningsKey{}, warned)))
		status := http.StatusOK
		if err != nil {
			e := srv.Public(ctx, err)
			status, out = e.Code.HTTPStatus(), api.NewProblem(e, api.Correlation(ctx))
			if e.Code == api.CodeUnavailable || e.Code == api.CodeRateLimited || e.RetryAfter > 0 {
				seconds := math.Ceil(time.Duration(e.RetryAfter).Seconds())
				w.Header().Set("Retry-After", strconv.Itoa(max(1, int(seconds))))
			}
		}
		srv.observe(r.Pattern, status, time.Since(start))
		warned.addTo(w.Header())
		switch wrapped := out.(type) {
		case Kept:
			w.Header().Del("Connection")
			out = wrapped.Value
		case Last:
			w.Header().Set("Connection", "close")
			out = wrapped.Value
		}
		if _, terse := out.(Terse); !terse {
			api.SetTraceparent(ctx, w.Header())
		}
		if s, ok := out.(Stream); ok {
			if err := s.send(w); err != nil {
				telemetry.For(ctx, srv.log).Warn("stream not sent", "path", r.URL.Path, telemetry.KeyError, err)
				panic(http.ErrAbortHandler)
			}
		} else {
			if w.Header().Get("Connection") == "close" {
				lastAnswer(ctx)
			}
			writeAnswer(w, status, out)
		}
		if srv.log.IsDebug() { // a logger with the correlation ID costs more than the check
			telemetry.For(ctx, srv.log).Debug("request", "method", r.Method, "path", r.URL.Path, "status", status, "ms", time.Since(start).Milliseconds())
		}
	})
}

// steady is a body of any length that fails if no data arrives for BodyTimeout.
type steady struct {
	io.ReadCloser
	rc *http.ResponseController
}

func (b *steady) Read(p []byte) (int, error) {
	_ = b.rc.SetReadDeadline(time.Now().Add(BodyTimeout))
	k, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) { // the handler can take any time to process the body
		_ = b.rc.SetReadDeadline(time.Time{})
	}
	return k, err
}

// Bounded applies the timeouts of Serve to a handler that reads no body.
func Bounded(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setDeadlines(w, r)
		h.ServeHTTP(w, r)
	})
}

// setDeadlines bounds the body and the answer. Without a body, net/http already reads in the background. A
// timeout of that read would cancel this request, and all later ones of the connection.
func setDeadlines(w http.ResponseWriter, r *http.Request) {
	rc := http.NewResponseController(w)
	if r.ContentLength != 0 {
		_ = rc.SetReadDeadline(time.Now().Add(BodyTimeout))
	}
	_ = rc.SetWriteDeadline(time.Now().Add(answerTimeout))
}

func writeAnswer(w http.ResponseWriter, status int, out any) {
	if terse, ok := out.(Terse); ok {
		w.Header()["Date"], w.Header()["Content-Type"] = nil, nil
		_, _ = w.Write(terse)
		return
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	if raw, ok := out.(Raw); ok {
		w.Header().Set("Content-Type", raw.ContentType)
		w.WriteHeader(status)
		_, _ = w.Write(raw.Body)
		return
	}
	if t, ok := out.(Tagged); ok {
		w.Header().Set("ETag", strconv.Quote(strconv.FormatUint(t.Version, 10)))
		out = t.Value
	}
	if out == nil {
		out = struct{}{}
	}
	contentType := "application/json"
	if _, ok := out.(api.Problem); ok {
		contentType = "application/problem+json"
	}
	b, err := json.Marshal(out)
	if err != nil {
		status, b = http.StatusInternalServerError, []byte(`{"code":"internal","message":"the answer cannot be encoded"}`)
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n'))
}

// Public returns the error for the caller. Any error other than an *api.Error is a defect
// or a disk error: Public logs it, and the caller only gets the correlation ID.
func (srv *Server) Public(ctx context.Context, err error) *api.Error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return api.Errorf(api.CodeTooLarge, "the body is larger than %d bytes", tooLarge.Limit)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return api.Errorf(api.CodeIndeterminate, "the request was given up").WithHint("repeat it with the same id")
	}
	telemetry.For(ctx, srv.log).Error("request failed", telemetry.KeyError, err)
	return api.Errorf(api.CodeInternal, "internal error on node %s", srv.node).
		WithHint("redflag logs --correlation %s", api.Correlation(ctx))
}

// With returns a Handler that reads a value from the request, such as PageLimit, and passes it to h.
func With[T any](read func(*http.Request) (T, error), h func(*http.Request, T) (any, error)) Handler {
	return func(r *http.Request) (any, error) {
		v, err := read(r)
		if err != nil {
			return nil, err
		}
		return h(r, v)
	}
}

// WithBody is With for the decoded body.
func WithBody[T any](h func(*http.Request, T) (any, error)) Handler {
	return With(func(r *http.Request) (body T, err error) {
		err = Body(r, &body)
		return body, err
	}, h)
}

// lenientKey marks the context of a request on a route that agents call.
type lenientKey struct{}

// Body decodes a body that must be one JSON value. It ignores unknown fields of agents, which may run a
// later version. It refuses those of operators, who may have mistyped them, and those on routes between
// nodes, where a filter that is ignored would give a wrong answer.
func Body(r *http.Request, into any) error {
	decode := api.Decode
	if r.Context().Value(lenientKey{}) != nil {
		decode = decodeKnown
	}
	if err := decode(r.Body, into); err != nil {
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return err
		}
		return api.Errorf(api.CodeInvalid, "the body is not the JSON that %s wants: %v", r.URL.Path, err)
	}
	return nil
}

func decodeKnown(r io.Reader, into any) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}
