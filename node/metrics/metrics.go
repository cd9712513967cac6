package metrics

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// Limits for the values of labels. Further values are counted as "other", so that the
// number of time series stays bounded.
const (
	maxArtifacts = 20 // the most recently published ones
	maxRegions   = 50
	maxSites     = 50
)

// Metrics contains all metrics of this node. make reference writes docs/reference/metrics.md from
// their help texts. It is safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry

	updates        *prometheus.CounterVec
	updateDuration *prometheus.HistogramVec
	updateBytes    *prometheus.CounterVec
	requests       *prometheus.CounterVec
	requestTime    prometheus.Histogram

	// outcomes is a queue, because Raft must not wait until they are counted.
	outcomes chan []state.Outcome

	parts Parts

	mu      sync.Mutex
	regions map[string]bool // regions with a label value of their own
}

// New returns metrics of the Go runtime, the process, and requests. Follow adds the rest.
func New() *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(), outcomes: make(chan []state.Outcome, 4096), regions: map[string]bool{},
		updates: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "redflag_updates_total",
			Help: fmt.Sprintf("Commands that finished while this node was the leader. The artifact is the name and version for the %d newest versions, "+
				"the kind for commands without an artifact, or other. Regions after the first %d are other. "+
				"The result is the terminal state, and the class is the error class that the agent reported, or other.", maxArtifacts, maxRegions),
		}, []string{"artifact", "region", "result", "class"}),
		updateDuration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "redflag_update_duration_seconds",
			Help:    "Time from the first lease of a command until it finished, by result, for commands that finished while this node was the leader.",
			Buckets: []float64{1, 5, 15, 30, 60, 120, 300, 600, 1800, 3600, 4 * 3600, 24 * 3600},
		}, []string{"result"}),
		updateBytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "redflag_update_bytes_total",
			Help: "Payload bytes that agents received, by source: peer and node in their own region, wan for other regions. Counted for commands that finished while this node was the leader.",
		}, []string{"source"}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "redflag_http_requests_total",
			Help: "Requests that this node answered, by route and status code.",
		}, []string{"route", "code"}),
		requestTime: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "redflag_http_request_duration_seconds",
			Help:    "Time that this node took to answer a request.",
			Buckets: []float64{.001, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		}),
	}
	for _, source := range []string{sourcePeer, sourceNode, sourceWAN} {
		m.updateBytes.WithLabelValues(source)
	}
	m.registry.MustRegister(
		m.updates, m.updateDuration, m.updateBytes, m.requests, m.requestTime,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return m
}

// Gather returns all metrics in the types of the Prometheus library.
func (m *Metrics) Gather() ([]*dto.MetricFamily, error) { return m.registry.Gather() }

// The sources of payload bytes.
const (
	sourcePeer = "peer"
	sourceNode = "node"
	sourceWAN  = "wan"
)

// Ended queues the outcomes of commands that have finished. Raft calls it while it applies
// an entry: if the queue is full, Ended drops them instead of waiting.
func (m *Metrics) Ended(outcomes []state.Outcome) {
	select {
	case m.outcomes <- outcomes:
	default:
	}
}

// Run counts the queued outcomes until ctx ends. It reads the artifacts again only for a version that is not among the
// newest ones, because nearly every log entry of a rollout has outcomes.
func (m *Metrics) Run(ctx context.Context) error {
	var newest map[string]bool
	unknown := func(o state.Outcome) bool { return !newest[o.Artifact+" "+o.Version] }
	for {
		select {
		case <-ctx.Done():
			return nil
		case outcomes := <-m.outcomes:
			if slices.ContainsFunc(outcomes, unknown) {
				newest = m.newestArtifacts()
			}
			for i := range outcomes {
				m.count(&outcomes[i], newest)
			}
		}
	}
}

func (m *Metrics) count(o *state.Outcome, newest map[string]bool) {
	name := o.Artifact
	if o.Version != "" {
		name += " " + o.Version
	}
	if o.Artifact == "" {
		name = string(o.Kind) // a scan, for example, has no artifact
	} else if !newest[o.Artifact+" "+o.Version] && !newest[o.Artifact] {
		name = api.MetricOther
	}
	m.updates.WithLabelValues(name, m.region(o.Region), string(o.State), string(o.Class)).Inc()
	if o.Took > 0 {
		m.updateDuration.WithLabelValues(string(o.State)).Observe(o.Took.Seconds())
	}
	// Bytes from other regions are included in FromNodes and FromPeers. Most of them come
	// from nodes.
	wan := o.Transfer.FromOtherRegions
	nodes := max(0, o.Transfer.FromNodes-wan)
	peers := max(0, o.Transfer.FromPeers+o.Transfer.FromNodes-wan-nodes)
	m.updateBytes.WithLabelValues(sourcePeer).Add(float64(peers))
	m.updateBytes.WithLabelValues(sourceNode).Add(float64(nodes + o.Transfer.FromFallback))
	m.updateBytes.WithLabelValues(sourceWAN).Add(float64(wan))
}

// region returns the label value for a region. Agents choose the names of their regions:
// after maxRegions, further ones become "other".
func (m *Metrics) region(name string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.regions[name] && len(m.regions) >= maxRegions {
		return api.MetricOther
	}
	m.regions[name] = true
	return name
}

// newestArtifacts returns "NAME VERSION" of the most recently published artifacts, and
// their names alone, for commands without a version. It deletes the counters of the other
// artifacts.
func (m *Metrics) newestArtifacts() map[string]bool {
	all := m.parts.Replica.State().Artifacts()
	slices.SortFunc(all, func(a, b api.Artifact) int { return b.PublishedAt.Compare(a.PublishedAt) })
	newest := map[string]bool{}
	for _, a := range all[:min(len(all), maxArtifacts)] {
		newest[a.Name+" "+a.Version], newest[a.Name] = true, true
	}
	for _, a := range all[min(len(all), maxArtifacts):] {
		m.updates.DeletePartialMatch(prometheus.Labels{"artifact": a.Name + " " + a.Version})
	}
	return newest
}

// Observe counts an answered request. pattern is the route, empty if there is none.
func (m *Metrics) Observe(pattern string, status int, took time.Duration) {
	if pattern == "" {
		pattern = api.MetricOther
	}
	m.requests.WithLabelValues(pattern, strconv.Itoa(status)).Inc()
	m.requestTime.Observe(took.Seconds())
}

// Show returns the page that Prometheus scrapes.
func (m *Metrics) Show(r *http.Request) (any, error) {
	families, err := m.registry.Gather()
	if err != nil {
		return nil, err
	}
	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
	var page bytes.Buffer
	enc := expfmt.NewEncoder(&page, format)
	for _, f := range families {
		if err := enc.Encode(f); err != nil {
			return nil, err
		}
	}
	return web.Raw{ContentType: string(format), Body: page.Bytes()}, nil
}
