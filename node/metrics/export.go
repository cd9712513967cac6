package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"redflag/internal/base/telemetry/otlp"
)

// FollowExport adds counters of the export to an OpenTelemetry collector.
func (m *Metrics) FollowExport(e *otlp.Exporter) { m.registry.MustRegister(exportCollector{e}) }

// exportCollector reads the counters of an OpenTelemetry exporter.
type exportCollector struct{ e *otlp.Exporter }

var (
	descExported = desc("otlp_exported_total", "Log lines, metric points and spans that the collector accepted.", "signal")
	descDropped  = desc("otlp_dropped_total", "Log lines, metric points and spans that were lost: the queue was full, or the collector refused them.", "signal")
)

// Describe implements prometheus.Collector.
func (exportCollector) Describe(out chan<- *prometheus.Desc) {
	out <- descExported
	out <- descDropped
}

// Collect implements prometheus.Collector.
func (c exportCollector) Collect(out chan<- prometheus.Metric) {
	g := gauges{out}
	for _, s := range otlp.Signals {
		g.total(descExported, float64(c.e.Exported(s)), string(s))
		g.total(descDropped, float64(c.e.Dropped(s)), string(s))
	}
}
