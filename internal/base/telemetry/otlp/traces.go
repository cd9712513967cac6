package otlp

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	coltraces "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"redflag/api"
)

// SpanID identifies a span within its trace. The zero value means no span.
type SpanID [8]byte

// IDOf derives a span id from names. So a node can refer to a span that another
// node sends, and a span that is sent twice is counted once.
func IDOf(trace string, names ...string) (id SpanID) {
	sum := sha256.Sum256([]byte(trace + "\x00" + strings.Join(names, "\x00")))
	copy(id[:], sum[:])
	return id
}

// Span is one operation in the handling of a request.
type Span struct {
	Trace      string // a correlation id; spans without a valid one are not sent
	ID, Parent SpanID
	Name       string
	Server     bool // whether it is the server side of a request
	From, To   time.Time
	Attributes map[string]string
	Error      string // the cause of a failure, or empty
}

type spanKey struct{}

// WithSpan returns a context in which id is the parent of further spans.
func WithSpan(ctx context.Context, id SpanID) context.Context {
	return context.WithValue(ctx, spanKey{}, id)
}

// SpanOf returns the span id from WithSpan.
func SpanOf(ctx context.Context) (id SpanID, ok bool) {
	id, ok = ctx.Value(spanKey{}).(SpanID)
	return id, ok
}

var scope = &commonpb.InstrumentationScope{Name: "redflag"}

func (e *Exporter) encodeSpans(spans []Span) proto.Message {
	all := &tracepb.ScopeSpans{Scope: scope}
	for _, s := range spans {
		trace, err := hex.DecodeString(s.Trace)
		if err != nil || !api.ValidCorrelationID(s.Trace) {
			continue
		}
		p := &tracepb.Span{
			TraceId: trace, SpanId: s.ID[:], Name: clean(s.Name), Kind: tracepb.Span_SPAN_KIND_INTERNAL,
			StartTimeUnixNano: nanos(s.From), EndTimeUnixNano: nanos(s.To),
		}
		if s.Parent != (SpanID{}) {
			p.ParentSpanId = s.Parent[:]
		}
		if s.Server {
			p.Kind = tracepb.Span_SPAN_KIND_SERVER
		}
		if s.Error != "" {
			p.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: clean(s.Error)}
		}
		for k, v := range s.Attributes {
			if v != "" {
				p.Attributes = append(p.Attributes, text(k, v))
			}
		}
		all.Spans = append(all.Spans, p)
	}
	return &coltraces.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource: &resourcepb.Resource{Attributes: e.resource(e.cfg.Service, e.cfg.Instance)}, ScopeSpans: []*tracepb.ScopeSpans{all},
	}}}
}

func text(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: anyText(value)}
}

func anyText(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: clean(s)}}
}

// clean removes invalid UTF-8, which protobuf does not accept.
func clean(s string) string { return strings.ToValidUTF8(s, "�") }

// nanos returns the time in the unit of OTLP, Unix nanoseconds.
func nanos(t time.Time) uint64 { return uint64(max(0, t.UnixNano())) }
