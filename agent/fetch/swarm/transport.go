package swarm

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	"redflag/agent/cluster/nodes"
)

var errNoAnswer = errors.New("the node does not answer in time")

// patient is a transport whose ResponseHeaderTimeout follows the link.
type patient struct {
	*http.Transport
	patience func() time.Duration
}

// RoundTrip implements http.RoundTripper.
func (p patient) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	limit := time.AfterFunc(forever, func() { cancel(errNoAnswer) })
	defer limit.Stop()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { limit.Reset(max(nodes.CallTimeout, p.patience())) }}
	resp, err := p.Transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = cancelling{resp.Body, cancel}
	return resp, nil
}

// cancelling is a body that ends the context of its request.
type cancelling struct {
	io.ReadCloser
	cancel context.CancelCauseFunc
}

// Close implements io.Closer.
func (b cancelling) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
