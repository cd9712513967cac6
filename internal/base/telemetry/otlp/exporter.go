package otlp

import (
	"context"
	"crypto/x509"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	dto "github.com/prometheus/client_model/go"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// Signal is a kind of telemetry.
type Signal string

// The signals.
const (
	Logs    Signal = "logs"
	Metrics Signal = "metrics"
	Traces  Signal = "traces"
)

// Signals lists all signals.
var Signals = []Signal{Logs, Metrics, Traces}

const (
	// maxQueued is the size of the queue for each signal, in bytes. A span counts
	// as spanBytes.
	maxQueued = 8 << 20
	spanBytes = 512
	// maxBatch is the largest size of a request, in bytes before encoding.
	maxBatch = 512 << 10
	// batchDelay is how long a batch waits for more items.
	batchDelay = time.Second
	// firstRetry and lastRetry are the shortest and the longest delay before a
	// batch is sent again. The delay doubles each time.
	firstRetry = time.Second
	lastRetry  = 30 * time.Second
	// shutdownTimeout limits the time for the last batch of each signal on shutdown.
	shutdownTimeout = 2 * time.Second
)

// Target says where to export, and what. The zero value exports nothing.
type Target struct {
	Endpoint string // base URL; the path, such as /v1/logs, is appended
	Signals  []Signal
	Interval time.Duration // between two exports of metrics
}

func (t Target) wants(s Signal) bool { return t.Endpoint != "" && slices.Contains(t.Signals, s) }

// Config configures an Exporter.
type Config struct {
	// Target is called repeatedly, so that the target can change.
	Target func() Target
	// Changed is optional. It returns a channel that is closed when Target may have another result.
	Changed func() <-chan struct{}
	// Headers are added to each request. They may contain credentials.
	Headers http.Header
	// CAs verify the collector; nil uses those of the operating system.
	CAs *x509.CertPool
	// Service and Instance identify the exporting process; Attributes describe it
	// further.
	Service, Instance string
	Attributes        map[string]string
	Metrics           func() ([]*dto.MetricFamily, error)
	Logger            hclog.Logger
}

// Exporter exports telemetry. It is safe for concurrent use.
type Exporter struct {
	cfg     Config
	http    *http.Client
	started time.Time
	target  atomic.Pointer[Target]
	lines   queue[line]
	spans   queue[Span]
	counts  map[Signal]*counts

	metricsWanted chan struct{} // signals that the target takes metrics
}

// counts holds the numbers of exported and dropped items: lines, spans or metric
// points.
type counts struct {
	exported, dropped atomic.Uint64
	failing           atomic.Bool
}

// New returns an exporter. It exports nothing until Run is called.
func New(cfg Config) *Exporter {
	e := &Exporter{cfg: cfg, http: newClient(cfg.CAs), started: time.Now(), counts: map[Signal]*counts{}}
	for _, s := range Signals {
		e.counts[s] = &counts{}
	}
	e.lines.added, e.spans.added = make(chan struct{}, 1), make(chan struct{}, 1)
	e.metricsWanted = make(chan struct{}, 1)
	e.target.Store(&Target{})
	return e
}

// Exported returns the number of lines, spans or points that the collector has
// accepted.
func (e *Exporter) Exported(s Signal) uint64 { return e.counts[s].exported.Load() }

// Dropped returns the number of items that were lost, because the queue was full or
// the collector refused them.
func (e *Exporter) Dropped(s Signal) uint64 { return e.counts[s].dropped.Load() }

// Traces reports whether spans are exported at the moment.
func (e *Exporter) Traces() bool { return e.target.Load().wants(Traces) }

// Lines queues log lines of source. Each should be a JSON object.
func (e *Exporter) Lines(service, source string, lines [][]byte) {
	if !e.target.Load().wants(Logs) {
		return
	}
	for _, l := range lines {
		if !e.lines.add(line{service, source, slices.Clone(l), time.Now()}, len(l)) {
			e.counts[Logs].dropped.Add(1)
		}
	}
}

// Span queues a finished span.
func (e *Exporter) Span(s Span) {
	if e.Traces() && !e.spans.add(s, spanBytes) {
		e.counts[Traces].dropped.Add(1)
	}
}

// Run exports until ctx ends, and then sends the rest of the queues once.
func (e *Exporter) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return e.follow(ctx) })
	g.Go(func() error { drain(ctx, e, Logs, &e.lines, e.encodeLines); return nil })
	g.Go(func() error { drain(ctx, e, Traces, &e.spans, e.encodeSpans); return nil })
	g.Go(func() error { e.sendMetrics(ctx); return nil })
	return g.Wait()
}

// follow updates the target.
func (e *Exporter) follow(ctx context.Context) error {
	for {
		var changed <-chan struct{}
		if e.cfg.Changed != nil {
			changed = e.cfg.Changed()
		}
		t := e.cfg.Target()
		e.target.Store(&t)
		if t.wants(Metrics) {
			select {
			case e.metricsWanted <- struct{}{}:
			default:
			}
		}
		if changed != nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return nil
		}
	}
}

// drain sends a queue in batches. While the collector is not available it repeats
// the first batch, and the queue fills.
func drain[T any](ctx context.Context, e *Exporter, s Signal, q *queue[T], encode func([]T) proto.Message) {
	for {
		select {
		case <-ctx.Done():
		case <-q.added:
			backoff.Sleep(ctx, batchDelay)
		}
		for batch := q.take(maxBatch); len(batch) > 0; batch = q.take(maxBatch) {
			e.deliver(ctx, s, encode(batch), len(batch))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// deliver sends a request, and repeats it after temporary errors. Once ctx has
// ended it tries only once.
func (e *Exporter) deliver(ctx context.Context, s Signal, m proto.Message, items int) {
	ending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(shutdownTimeout, cancel) })
	defer stop()
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		t := *e.target.Load()
		if !t.wants(s) {
			return // the export was turned off
		}
		last := ctx.Err() != nil
		refused, err := e.post(ending, t, s, m)
		if err == nil {
			e.counts[s].exported.Add(uint64(items - min(items, refused)))
			e.counts[s].dropped.Add(uint64(min(items, refused)))
			e.logChange(s, nil)
			return
		}
		e.logChange(s, err)
		if last || !err.temporary {
			e.counts[s].dropped.Add(uint64(items))
			return
		}
		backoff.Sleep(ctx, max(err.after, jitter(pause)))
	}
}

// logChange logs when exporting starts to fail and when it works again. It does not log
// every failure, because those lines would be exported as well.
func (e *Exporter) logChange(s Signal, err *sendError) {
	was := e.counts[s].failing.Swap(err != nil)
	switch {
	case err != nil && !was:
		e.cfg.Logger.Warn("export to the collector fails", "signal", string(s), telemetry.KeyError, err)
	case err == nil && was:
		e.cfg.Logger.Info("export to the collector works again", "signal", string(s), "dropped", e.Dropped(s))
	}
}

// resource returns the attributes that identify the origin of a line, span or
// point.
func (e *Exporter) resource(service, instance string) []*commonpb.KeyValue {
	out := []*commonpb.KeyValue{text("service.name", service), text("service.instance.id", instance)}
	if instance == e.cfg.Instance && service == e.cfg.Service {
		for k, v := range e.cfg.Attributes {
			out = append(out, text(k, v))
		}
	}
	return out
}

// queue holds waiting items of up to maxQueued bytes.
type queue[T any] struct {
	mu    sync.Mutex
	items []queued[T]
	bytes int
	added chan struct{}
}

type queued[T any] struct {
	item  T
	bytes int
}

// add appends an item and reports whether there was space.
func (q *queue[T]) add(item T, bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+bytes > maxQueued {
		return false
	}
	q.items, q.bytes = append(q.items, queued[T]{item, bytes}), q.bytes+bytes
	select {
	case q.added <- struct{}{}:
	default:
	}
	return true
}

// take removes and returns the oldest items: at least one, and at most limit bytes.
func (q *queue[T]) take(limit int) (out []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := 0
	for _, i := range q.items {
		if len(out) > 0 && size+i.bytes > limit {
			break
		}
		out, size = append(out, i.item), size+i.bytes
	}
	q.items, q.bytes = slices.Delete(q.items, 0, len(out)), q.bytes-size
	return out
}
