package api

import (
	"errors"
	"fmt"
	"net/http"
)

// Code is a class of error. It is part of the wire format.
type Code string

// The codes that a RedFlag server answers with.
const (
	// CodeInvalid means that the request is malformed; repeating it cannot help.
	CodeInvalid Code = "invalid_argument"
	// CodeUnauthenticated means that the caller did not prove its identity.
	CodeUnauthenticated Code = "unauthenticated"
	// CodeDenied means that the caller is known but may not do this.
	CodeDenied Code = "permission_denied"
	// CodeNotFound means that the named object does not exist.
	CodeNotFound Code = "not_found"
	// CodeConflict means that the change contradicts the current state.
	CodeConflict Code = "conflict"
	// CodeStale means that the caller's If-Match names an older version.
	CodeStale Code = "stale"
	// CodeTooLarge means that the request exceeds a configured size.
	CodeTooLarge Code = "too_large"
	// CodeUnavailable means that this server cannot answer now; another one might.
	CodeUnavailable Code = "unavailable"
	// CodeBehind means that this server's state is older than one that the caller
	// has seen.
	CodeBehind Code = "behind"
	// CodeIndeterminate means that the outcome is unknown: the change may or may
	// not have been committed. Repeating the request with the same id is safe.
	CodeIndeterminate Code = "indeterminate"
	// CodeRateLimited means that the caller sends too many requests.
	CodeRateLimited Code = "rate_limited"
	// CodeInternal is a defect or a failing disk; the server's log has the cause.
	CodeInternal Code = "internal"
)

var statusOfCode = map[Code]int{
	CodeInvalid:         http.StatusBadRequest,
	CodeUnauthenticated: http.StatusUnauthorized,
	CodeDenied:          http.StatusForbidden,
	CodeNotFound:        http.StatusNotFound,
	CodeConflict:        http.StatusConflict,
	CodeStale:           http.StatusPreconditionFailed,
	CodeTooLarge:        http.StatusRequestEntityTooLarge,
	CodeUnavailable:     http.StatusServiceUnavailable,
	CodeBehind:          http.StatusMisdirectedRequest,
	CodeIndeterminate:   http.StatusGatewayTimeout,
	CodeRateLimited:     http.StatusTooManyRequests,
	CodeInternal:        http.StatusInternalServerError,
}

// HTTPStatus returns the HTTP status for the code.
func (c Code) HTTPStatus() int {
	if s, ok := statusOfCode[c]; ok {
		return s
	}
	return http.StatusInternalServerError
}

// CodeOfStatus returns the code for a response without an Error body, such as one
// from a proxy.
func CodeOfStatus(status int) Code {
	for c, s := range statusOfCode {
		if s == status {
			return c
		}
	}
	if status >= 400 && status < 500 {
		return CodeInvalid
	}
	return CodeUnavailable
}

// Error is an error that crosses the wire. Message says what happened, Hint what to
// do next. Neither may hold a secret or an internal path.
type Error struct {
	Code    Code   `json:"code" cbor:"1,keyasint"`
	Message string `json:"message" cbor:"2,keyasint"`
	Hint    string `json:"hint,omitempty" cbor:"3,keyasint,omitempty"`
	// Reason is set if a program may need to tell this error from others with the same Code. Read it with ReasonOf.
	Reason Reason `json:"reason,omitempty" cbor:"4,keyasint,omitempty"`
	// RetryAfter is how long the caller should wait before it calls this server
	// again. HTTP carries it in the header of that name.
	RetryAfter Duration `json:"-" cbor:"-"`
}

// Problem is the HTTP body of an Error: problem details (RFC 9457) with the fields
// of the Error added.
type Problem struct {
	Type   string `json:"type"`   // urn:redflag:problem: followed by the code
	Title  string `json:"title"`  // the same for every problem with this code
	Status int    `json:"status"` // HTTP status
	Detail string `json:"detail"` // what happened this time
	Error
	// CorrelationID finds the log lines of the request.
	CorrelationID string `json:"correlation_id,omitempty"`
}

// NewProblem returns the HTTP body for e.
func NewProblem(e *Error, correlation string) Problem {
	status := e.Code.HTTPStatus()
	return Problem{
		Type: "urn:redflag:problem:" + string(e.Code), Title: http.StatusText(status), Status: status,
		Detail: e.Message, Error: *e, CorrelationID: correlation,
	}
}

// Error implements error.
func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Message
	}
	return e.Message + " (" + e.Hint + ")"
}

// Errorf returns an Error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// WithHint returns a copy of e that tells the caller what to do next.
func (e *Error) WithHint(format string, args ...any) *Error {
	c := *e
	c.Hint = fmt.Sprintf(format, args...)
	return &c
}

// CodeOf returns the code of the first Error in err's chain, CodeInternal for
// any other error, and "" for nil.
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}
