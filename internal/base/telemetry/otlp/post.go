package otlp

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	colmetrics "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	coltraces "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"redflag/api"
)

const (
	// postTimeout limits one request.
	postTimeout = 10 * time.Second
	// maxAnswer is the largest part of a response that is read, in bytes.
	maxAnswer = 64 << 10
	// maxRetryAfter is the longest delay that a collector can request.
	maxRetryAfter = 5 * time.Minute
)

func newClient(cas *x509.CertPool) *http.Client {
	return &http.Client{
		Timeout: postTimeout,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: len(Signals), IdleConnTimeout: 2 * time.Minute,
			TLSClientConfig: &tls.Config{RootCAs: cas, MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true,
		},
		// Redirects are not followed, because the credentials are only for the
		// endpoint.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// sendError says why a request failed. It contains no part of the request.
type sendError struct {
	reason    string
	temporary bool          // the error may be temporary
	after     time.Duration // minimum delay before the next attempt
}

// Error implements error.
func (e *sendError) Error() string { return e.reason }

// post sends a request and returns the number of refused items.
func (e *Exporter) post(ctx context.Context, t Target, s Signal, m proto.Message) (refused int, _ *sendError) {
	body, err := encode(m)
	if err != nil {
		return 0, &sendError{reason: "encode: " + err.Error()}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(t.Endpoint, "/")+"/v1/"+string(s), bytes.NewReader(body))
	if err != nil {
		return 0, &sendError{reason: "the endpoint is not a valid URL"}
	}
	if e.cfg.Headers != nil {
		req.Header = e.cfg.Headers.Clone()
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "gzip")
	resp, err := e.http.Do(req)
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err
		}
		return 0, &sendError{reason: err.Error(), temporary: true}
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	accepted := resp.StatusCode/100 == 2 // OTLP specifies 200, and collectors behind a queue answer 202
	switch {
	case accepted && err == nil:
		return refusedOf(s, answer), nil
	case accepted:
		return 0, &sendError{reason: "the response is incomplete", temporary: true}
	}
	failed := &sendError{reason: fmt.Sprintf("the collector responded with status %d", resp.StatusCode)}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		failed.temporary = true
		failed.after = min(time.Duration(api.RetryAfter(resp.Header, time.Now())), maxRetryAfter)
	}
	return 0, failed
}

func encode(m proto.Message) ([]byte, error) {
	b, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if _, err := z.Write(b); err != nil {
		return nil, err
	}
	err = z.Close()
	return out.Bytes(), err
}

// refusedOf returns the number of items that the collector refused, according to
// its response. It is 0 if the response cannot be decoded.
func refusedOf(s Signal, answer []byte) int {
	var refused int64
	switch s {
	case Logs:
		var r collogs.ExportLogsServiceResponse
		if proto.Unmarshal(answer, &r) == nil {
			refused = r.GetPartialSuccess().GetRejectedLogRecords()
		}
	case Metrics:
		var r colmetrics.ExportMetricsServiceResponse
		if proto.Unmarshal(answer, &r) == nil {
			refused = r.GetPartialSuccess().GetRejectedDataPoints()
		}
	case Traces:
		var r coltraces.ExportTraceServiceResponse
		if proto.Unmarshal(answer, &r) == nil {
			refused = r.GetPartialSuccess().GetRejectedSpans()
		}
	}
	return int(max(0, refused))
}

// jitter returns a random duration between half of d and d.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/2) }
